# yaml-language-server: $schema=failover.schema.json
#
# All clusters, how clients and the controller reach them, and the vantages that probe them.
# `failover validate` checks all files of this directory, and tells what the timings mean in seconds. Every field: docs/reference/policy/fleet.md.
apiVersion: failover/v1alpha1
kind: Fleet
metadata:
  name: example          # marks the DNS records that failover manages; must differ between installations
spec:
  profile: balanced      # or fast: an outage is seen in seconds instead of tens of seconds, with more false alarms
  timing:
    stable: 30m          # how long a cluster must be healthy before a failback to it
    objective: {errorsPercent: 7, window: 60s, latency: 2s}   # worse than this is DEGRADED: reported, and nothing moves
  headroom: 5            # percent of a cluster's free resources that plans leave unused
  probes:
    allowCidrs: []       # private ranges that probes may go to, such as 10.0.0.0/8
  providers:
    - name: alpha-cloud
      price: {cpu: 0.034, memory: 0.0046}        # per core-hour and per GiB-hour; a cluster's own price wins
      regions:
        - name: eu-west
          labels: {gdpr: "yes"}                  # placements can select clusters by labels
          datacenters:
            - name: eu-west-a
              clusters:
                - name: west
                  endpoint:
                    ipv4: [198.51.100.11]          # what A records publish
                    hostname: west.example.net  # what a CNAME points to, and what probes ask for
                  access: {kubeconfig: kubeconfig.yaml, context: west}
                  fence: policy                    # the admission policy of `failover rbac --fence` is installed
                  probe: {kind: https, path: /healthz, bodyContains: ok}
            - name: eu-west-b
              clusters:
                - name: west-2
                  endpoint: {ipv4: [198.51.100.12], hostname: west-2.example.net}
                  access: {kubeconfig: kubeconfig.yaml, context: west-2}
                  fence: policy
                  probe: {kind: https, path: /healthz, bodyContains: ok}
        - name: us-east
          price: {cpu: 0.031, memory: 0.0042}
          datacenters:
            - name: us-east-a
              clusters:
                - name: east
                  endpoint: {ipv4: [198.51.100.21], hostname: east.example.net}
                  access: {kubeconfig: kubeconfig.yaml, context: east}
                  fence: policy
                  probe: {kind: https, path: /healthz, bodyContains: ok}
                - name: east-2
                  endpoint: {ipv4: [198.51.100.22], hostname: east-2.example.net}
                  access: {kubeconfig: kubeconfig.yaml, context: east-2}
                  fence: policy
                  probe: {kind: https, path: /healthz, bodyContains: ok}
    - name: own-machines
      price: {cpu: 0.012, memory: 0.0015}
      regions:
        - name: ap-south
          datacenters:
            - name: ap-south-a
              clusters:
                - name: central
                  endpoint: {ipv4: [203.0.113.31], hostname: central.example.net}
                  access: {kubeconfig: kubeconfig.yaml, context: central}
                  fence: best-effort               # no admission policy here: a frozen controller that wakes up is stopped by resourceVersion only
                  probe: {kind: https, path: /healthz, bodyContains: ok}
  # Five vantages: one in each region and two elsewhere, at different providers. Confirming an outage takes three of the five, even when
  # some are silent. A vantage has no vote on whether its own region serves clients.
  vantages:
    - name: control
      controller: true                             # the controller itself
      # The vantage probes these addresses to check its own network, and votes only while at least two answer.
      references:
        - {name: resolver-one, address: 192.0.2.1, port: 443}
        - {name: resolver-two, address: 192.0.2.2, port: 443}
        - {name: registrar, address: 192.0.2.3, port: 443}
    - name: elsewhere
      # `failover vantage-token FILE` writes a token for the vantage and prints the token's digest for this field.
      tokenSHA256: 2e070cd9b00a7c517d484e33a54b02498068aefdf9464ec3155b3236f36dcf49
      references:
        - {name: resolver-one, address: 192.0.2.1, port: 443}
        - {name: resolver-two, address: 192.0.2.2, port: 443}
        - {name: registrar, address: 192.0.2.3, port: 443}
    - name: eu-west
      region: eu-west
      tokenSHA256: dadb16440383e4355825c8ad4b0d058e6de1ed9e3da933c00c4ef8e1d071ae7b
      references:
        - {name: resolver-one, address: 192.0.2.1, port: 443}
        - {name: resolver-two, address: 192.0.2.2, port: 443}
        - {name: registrar, address: 192.0.2.3, port: 443}
    - name: us-east
      region: us-east
      tokenSHA256: 1791b0ec99b941e2f6e8ec181c73dc12ce190357d95de23d8433291214075f76
      references:
        - {name: resolver-one, address: 192.0.2.1, port: 443}
        - {name: resolver-two, address: 192.0.2.2, port: 443}
        - {name: registrar, address: 192.0.2.3, port: 443}
    - name: ap-south
      region: ap-south
      tokenSHA256: 74d5347f26647b4d696df2d2b968baa938e001d30537dd50b3ff0553e249cbc8
      references:
        - {name: resolver-one, address: 192.0.2.1, port: 443}
        - {name: resolver-two, address: 192.0.2.2, port: 443}
        - {name: registrar, address: 192.0.2.3, port: 443}
