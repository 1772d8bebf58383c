# One release in each cluster, named failover, in the namespace failover.
# `failover install` sets the values of this first part, and makes the Secrets.
fleet: my-fleet
cluster: my-cluster          # this cluster's name in the policy, and that of its vantage
image: failover:0.3.0        # `make image` builds it
ownImage: false              # `--image CLUSTER=IMAGE` has named it
architecture: ""             # of the nodes that run the image: kubernetes.io/arch, unless nodeSelector has that
proposed: {}                 # what `failover install` has chosen for this cloud, kept for its next run
controllers:                 # one or three, as other clusters reach them
  - {name: my-cluster, host: failover.example.net, port: 7443, etcdPort: 2379, peerPort: 2380}
servicesOnly: false          # nothing runs yet: certificates need the addresses of the load balancers first
printed: ""                  # what `failover install --print` has written, kept in a ConfigMap for its next run

controller:
  enabled: true
  allowExec: []              # credential plugins that the policy may name
  storage: 2Gi
  env: []
  resources: {requests: {cpu: 200m, memory: 256Mi}}
dashboard:                   # beside the controller
  enabled: true
  resources: {requests: {cpu: 10m, memory: 96Mi}}
etcd:                        # a member beside each of three controllers
  enabled: false
  image: gcr.io/etcd-development/etcd:v3.6.8
  clusterState: new          # existing: for a member that replaces another
  storage: 8Gi
  quotaBytes: 2147483648     # keep it below half of the volume
  resources: {requests: {cpu: 100m, memory: 256Mi}}
vantage:                     # for a region without a controller
  enabled: false
  resources: {requests: {cpu: 50m, memory: 64Mi}}
heartbeat:
  enabled: false
  resources: {requests: {cpu: 10m, memory: 64Mi}}

secrets:                     # their names
  controller: failover-controller   # ca.crt, tls.crt, tls.key, token
  etcd: failover-etcd               # ca.crt, tls.crt, tls.key
  vantage: failover-vantage         # ca.crt, token
  heartbeat: failover-heartbeat     # ca.crt, token
  files: failover-files             # the kubeconfigs and keys that the policy names

# The rest is yours: `failover install --values FILE`.
service:
  type: LoadBalancer         # or NodePort
  address: ""                # by which it is reached, instead of its load balancer's
  annotations: {}
  loadBalancerClass: ""      # cannot change once the Service exists
  loadBalancerSourceRanges: []
  nodePorts: {api: 30443, dashboard: 30480, etcd: 32379, peer: 32380}
listenAddress: 0.0.0.0       # "[::]" in a cluster with IPv6 only
storageClass: ""             # by default the cluster's
newStorageClass: {}          # creates that class: provisioner, parameters, allowedTopologies
backups:                     # of the store, onto a volume of their own beside each controller
  schedule: ""               # of a CronJob, in UTC, such as "0 3 * * *"
  keep: 7
  storage: 8Gi
  storageClass: ""           # by default that of the store
  resources: {requests: {cpu: 50m, memory: 128Mi}}
logFormat: json
imagePullPolicy: IfNotPresent
imagePullSecrets: []
serviceAccount:
  annotations: {}            # eks.amazonaws.com/role-arn, iam.gke.io/gcp-service-account, azure.workload.identity/client-id
podAnnotations:              # with one region lost, the eviction of a member ends the quorum
  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
  karpenter.sh/do-not-disrupt: "true"
podLabels: {}
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}   # null on OpenShift
nodeSelector: {}
tolerations: []
priorityClass: {create: true, name: failover, value: 1000000}
networkPolicy:
  enabled: false             # admits the Service's ports, and to the metrics only these peers
  metricsFrom: [{namespaceSelector: {}}]
serviceMonitor: {enabled: false, labels: {}}
alertRules: {enabled: false, labels: {}}
