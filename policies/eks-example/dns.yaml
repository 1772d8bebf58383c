# dns.yaml
apiVersion: failover/v1alpha1
kind: DNSZone
metadata: {name: public}
spec:
  apex: example.com
  provider: route53
  hostedZone: Z0123456789ABCDEFGHIJ
  authoritative: [{address: 192.0.2.61}, {address: 192.0.2.62}, {address: 192.0.2.63}, {address: 192.0.2.64}]
