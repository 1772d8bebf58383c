# An application that needs one Secret in its environment, and another as a volume.
{apiVersion: v1, kind: Namespace, metadata: {name: till}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: till}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: nginx
          image: nginx:1.29
          resources: {requests: {cpu: 10m, memory: 16Mi}}
          envFrom: [{secretRef: {name: till-password}}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: signer, namespace: till}
spec:
  replicas: 0
  selector: {matchLabels: {app: signer}}
  template:
    metadata: {labels: {app: signer}}
    spec:
      volumes: [{name: keys, secret: {secretName: till-keys}}]
      containers:
        - name: nginx
          image: nginx:1.29
          resources: {requests: {cpu: 10m, memory: 16Mi}}
          volumeMounts: [{name: keys, mountPath: /keys}]
---
{apiVersion: v1, kind: Service, metadata: {name: web, namespace: till}, spec: {selector: {app: web}, ports: [{port: 80}]}}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, namespace: till}
spec:
  rules:
    - host: till.example.test
      http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}
