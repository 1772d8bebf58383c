# Values for Traefik's chart: a public Network Load Balancer, and a limit on the age of connections.
deployment: {replicas: 2}
additionalArguments: [--entryPoints.websecure.transport.keepAliveMaxTime=20s]
service:
  spec: {loadBalancerClass: eks.amazonaws.com/nlb}
  annotations:
    service.beta.kubernetes.io/aws-load-balancer-scheme: internet-facing
    service.beta.kubernetes.io/aws-load-balancer-attributes: load_balancing.cross_zone.enabled=true
