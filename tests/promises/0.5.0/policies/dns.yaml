apiVersion: failover/v1alpha1
kind: DNSZone
metadata:
  name: lab-test
spec:
  apex: lab.test
  provider: rfc2136
  authoritative:
  - address: 127.0.0.1
    port: 26209
  - address: 127.0.0.1
    port: 26208
  adopt: false
  timeout: 2s
  primary:
    address: 127.0.0.1
    port: 26209
  tsigKeyFile: ../tsig.key
  resolvers:
  - address: 127.0.0.1
    port: 26208
