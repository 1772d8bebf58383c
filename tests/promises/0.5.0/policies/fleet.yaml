apiVersion: failover/v1alpha1
kind: Fleet
metadata:
  name: lab
spec:
  profile: fast
  timing:
    stable: 10s
    inventoryInterval: 2s
    inventoryMaxAge: 10s
    rise: 3
  probes:
    allowCidrs:
    - 127.0.0.0/8
  dashboardUrl: http://127.0.0.1:26210
  providers:
  - name: alpha
    regions:
    - name: north
      price: {}
      datacenters:
      - name: north-a
        clusters:
        - name: north-1
          endpoint:
            ipv4:
            - 127.0.1.1
            hostname: north-1.lab.test
          access:
            kubeconfig: ../kubeconfig.yaml
            context: north-1
          fence: policy
          probe:
            kind: https
            port: 26207
            path: /healthz
            bodyContains: ok
            caFile: ../ca.pem
    - name: south
      price: {}
      datacenters:
      - name: south-a
        clusters:
        - name: south-1
          endpoint:
            ipv4:
            - 127.0.1.2
            hostname: south-1.lab.test
          access:
            kubeconfig: ../kubeconfig.yaml
            context: south-1
          fence: policy
          probe:
            kind: https
            port: 26207
            path: /healthz
            bodyContains: ok
            caFile: ../ca.pem
          heartbeatSHA256: c6e24827d89221202b2225ff89974cb1229e415b12a1438a4618169d212c99f9
  - name: beta
    regions:
    - name: west
      price: {}
      datacenters:
      - name: west-a
        clusters:
        - name: west-1
          endpoint:
            ipv4:
            - 127.0.1.3
            hostname: west-1.lab.test
          access:
            kubeconfig: ../kubeconfig.yaml
            context: west-1
          fence: policy
          probe:
            kind: https
            port: 26207
            path: /healthz
            bodyContains: ok
            caFile: ../ca.pem
  vantages:
  - name: control
    references:
    - name: anchor-0
      address: 127.0.0.1
      port: 26209
      kind: tcp
    - name: anchor-1
      address: 127.0.0.1
      port: 26208
      kind: tcp
    controller: true
  - name: elsewhere
    references:
    - name: anchor-0
      address: 127.0.0.1
      port: 26209
      kind: tcp
    - name: anchor-1
      address: 127.0.0.1
      port: 26208
      kind: tcp
    tokenSHA256: f9ad8eaba3aaa268e9bc87a1c246b0cfc077f62307f52c00a931599c1bec56ed
  - name: north
    references:
    - name: anchor-0
      address: 127.0.0.1
      port: 26209
      kind: tcp
    - name: anchor-1
      address: 127.0.0.1
      port: 26208
      kind: tcp
    region: north
    tokenSHA256: 9f4350d339d6e517d8bc671a7ca404914c624977bd4121968ac26f6a5e9b18c1
  - name: south
    references:
    - name: anchor-0
      address: 127.0.0.1
      port: 26209
      kind: tcp
    - name: anchor-1
      address: 127.0.0.1
      port: 26208
      kind: tcp
    region: south
    tokenSHA256: cc3cbd98a07e464ea31a05907e27e3bf20bb1f29e8aad5a43df3b15722624ae8
  - name: west
    references:
    - name: anchor-0
      address: 127.0.0.1
      port: 26209
      kind: tcp
    - name: anchor-1
      address: 127.0.0.1
      port: 26208
      kind: tcp
    region: west
    tokenSHA256: 5493f6bb1bba09ec3a19aa53997fd97bff5c2ca1b90f6b96f2276c265b6b8c72
