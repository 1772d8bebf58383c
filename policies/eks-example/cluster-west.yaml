# cluster-west.yaml
apiVersion: failover/v1alpha1
kind: Cluster
metadata: {name: west}
spec:
  provider: aws
  region: us-west-2
  endpoint: {hostname: traefik-0123.elb.us-west-2.amazonaws.com}
  probe: {kind: http, port: 80, statuses: [200, 204, 301, 302, 303, 307, 308, 404]}
  access: {kubeconfig: kubeconfigs/west.yaml}   # `join` writes a path in your state directory
  fence: policy
