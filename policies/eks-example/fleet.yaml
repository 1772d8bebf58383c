# fleet.yaml: `failover init` writes this file, and `failover install` fills in the vantages. See docs/example.md.
apiVersion: failover/v1alpha1
kind: Fleet
metadata: {name: production}
spec:
  vantages:
    - name: east
      region: us-east-1
      controller: true
      references: [{name: first, address: 192.0.2.1}, {name: second, address: 198.51.100.1}]
    - name: west
      region: us-west-2
      controller: true
      references: [{name: first, address: 192.0.2.1}, {name: second, address: 198.51.100.1}]
    - name: central
      region: ca-central-1
      controller: true
      references: [{name: first, address: 192.0.2.1}, {name: second, address: 198.51.100.1}]
