# setup/argocd.yaml
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: shop, namespace: argocd}
spec:
  project: default
  source:
    repoURL: https://git.example.com/shop.git
    path: shop
    helm: {valuesObject: {cluster: CLUSTER}}
  destination: {server: "https://kubernetes.default.svc", namespace: shop}
  ignoreDifferences:
    - {group: apps, kind: Deployment, name: web, jsonPointers: [/spec/replicas]}
    - {group: postgresql.cnpg.io, kind: Cluster, jsonPointers: [/spec/replica]}
  syncPolicy:
    automated: {selfHeal: true}
    syncOptions: [RespectIgnoreDifferences=true]
