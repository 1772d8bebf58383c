# drill.yaml
apiVersion: failover/v1alpha1
kind: Drill
metadata: {name: leave-west}
spec:
  domains: [region/us-west-2]
  how: region            # drain the region, wait for `hold`, and fail back
  hold: 5m
  databases: [orders]    # move the writer too
