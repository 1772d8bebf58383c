# Install one release in each cluster, named failover, in the namespace failover.
# `failover install` sets the values of this first part, and makes the Secrets.
fleet: my-fleet
cluster: my-cluster          # this cluster's name in the policy, and that of its vantage
image: failover:0.5.0        # `make image` builds this image
ownImage: false              # true if `--image CLUSTER=IMAGE` chose this cluster's image
architecture: ""             # selects nodes by kubernetes.io/arch, unless nodeSelector sets that label
proposed: {}                 # what `failover install` has chosen for this cloud, kept for its next run
controllers:                 # one or three controllers, with the addresses at which other clusters reach them
  - {name: my-cluster, host: failover.example.net, port: 7443, etcdPort: 2379, peerPort: 2380}
servicesOnly: false          # true starts no pods yet, because certificates need the addresses of the load balancers first
printed: ""                  # what `failover install --print` has written, kept in a ConfigMap for its next run

controller:
  enabled: true
  allowExec: []              # credential plugins that the policy may name
  storage: 2Gi
  env: []
  resources: {requests: {cpu: 200m, memory: 256Mi}}
dashboard:                   # the live page, which runs beside the controller
  enabled: true
  resources: {requests: {cpu: 10m, memory: 96Mi}}
etcd:                        # one etcd member beside each of three controllers
  enabled: false
  image: gcr.io/etcd-development/etcd:v3.6.18
  clusterState: new          # use `existing` for an etcd member that replaces another
  storage: 8Gi
  quotaBytes: 2147483648     # keep this quota below half of the volume
  resources: {requests: {cpu: 100m, memory: 256Mi}}
vantage:                     # a prober, for a region without a controller
  enabled: false
  resources: {requests: {cpu: 50m, memory: 64Mi}}
heartbeat:
  enabled: false
  resources: {requests: {cpu: 10m, memory: 64Mi}}

secrets:                     # the names of the Secrets
  controller: failover-controller   # ca.crt, tls.crt, tls.key, token
  etcd: failover-etcd               # ca.crt, tls.crt, tls.key
  vantage: failover-vantage         # ca.crt, token
  heartbeat: failover-heartbeat     # ca.crt, token
  backup: failover-backup           # ca.crt, and the token of scheduled backups
  files: failover-files             # the kubeconfigs and keys that the policy names
  probes: failover-probes           # for a vantage: the header files and client certificates of probes

# Set the remaining values yourself, with `failover install --values FILE`.
service:
  type: LoadBalancer         # or NodePort
  address: ""                # the Service's external address; default: the load balancer's address
  # With etcd, set source ranges, or the annotation failover/etcd-access: `private` if your network keeps the internet out,
  # `public` to let anybody reach etcd's ports. `failover install` sets it for private addresses and internal load balancers.
  annotations: {}
  loadBalancerClass: ""      # cannot change once the Service exists
  loadBalancerSourceRanges: []
  nodePorts: {api: 30443, dashboard: 30480, etcd: 32379, peer: 32380}
listenAddress: 0.0.0.0       # "[::]" in a cluster with IPv6 only
storageClass: ""             # default: the cluster's default StorageClass
newStorageClass: {}          # creates the class named in storageClass from: provisioner, parameters, allowedTopologies
backups:                     # backups of the store, on a separate volume beside each controller
  schedule: "0 3 * * *"      # a cron schedule in UTC; "" turns the backups off, and keeps their volume
  keep: 7
  storage: 8Gi
  storageClass: ""           # default: the store's StorageClass
  resources: {requests: {cpu: 50m, memory: 128Mi}}
logFormat: json
imagePullPolicy: IfNotPresent
imagePullSecrets: []
serviceAccount:
  annotations: {}            # eks.amazonaws.com/role-arn, iam.gke.io/gcp-service-account, azure.workload.identity/client-id
podAnnotations:              # with one region lost, evicting another etcd member would break the quorum
  cluster-autoscaler.kubernetes.io/safe-to-evict: "false"
  karpenter.sh/do-not-disrupt: "true"
podLabels: {}
podSecurityContext: {runAsUser: 65532, runAsGroup: 65532, fsGroup: 65532}   # null on OpenShift
nodeSelector: {}
tolerations: []
priorityClass: {create: true, name: failover, value: 1000000}
networkPolicy:
  enabled: false             # allows traffic to the Service's ports; only metricsFrom may read the metrics
  metricsFrom: [{namespaceSelector: {}}]
serviceMonitor: {enabled: false, labels: {}}
alertRules: {enabled: false, labels: {}}
