# yaml-language-server: $schema=failover.schema.json
#
# A zone that failover may change, here by RFC 2136 with a TSIG key. failover changes only the policy's DNS names, never NS,
# SOA or DS records.
apiVersion: failover/v1alpha1
kind: DNSZone
metadata:
  name: example-test
spec:
  apex: example.test
  provider: rfc2136
  primary: {address: 192.0.2.53}          # the name server that accepts updates
  authoritative:                          # a change is complete once all of these servers answer with it
    - {address: 192.0.2.53}
    - {address: 192.0.2.54}
  tsigKeyFile: tsig.key                   # BIND key file, mode 0600
  adopt: true                             # manage records that exist already
  timeout: 3s
#
# If a second provider serves the same zone, add a document with the same apex, and let applications say
# `zones: [example-test, example-test-route53]`. For Route 53:
#
#   metadata: {name: example-test-route53}
#   spec:
#     apex: example.test
#     provider: route53
#     hostedZone: Z0123456789ABCDEFGHIJ
#     credentialsFile: aws.credentials     # mode 0600; without it, the credentials that the SDK finds
#     requestsPerSecond: 10                # the account's API rate limit
#     authoritative: [{address: 192.0.2.61}, {address: 192.0.2.62}]
#     resolvers: [{address: 192.0.2.53}]   # asked after a change, once the old TTL is over
#     repair: true                         # correct changes made by hand; by default, such changes are only reported
#     prepare: true                        # keep a health check for each weighted record; see `failover dns prepare`
#     patience: 2m                         # how long a run waits for an unresponsive provider before continuing without it
#     credentialsExpire: 2027-06-30        # `failover status` warns before that day
#
# For Cloud DNS: `provider: clouddns`, `project`, `managedZone`, and the key of a service account as `credentialsFile`.
