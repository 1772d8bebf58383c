# cluster-east.yaml
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: east}
spec:
  provider: aws
  region: us-east-1
  endpoint: {hostname: traefik-0123.elb.us-east-1.amazonaws.com}
  probe: {kind: http, port: 80, statuses: [200, 204, 301, 302, 303, 307, 308, 404]}
  access: {kubeconfig: kubeconfigs/east.yaml}   # `join` writes a path in your state directory
  fence: policy
