apiVersion: failover/v1alpha1
kind: User
metadata:
  name: lab-admin
spec:
  role: admin
  tokenSHA256: 15b79661495af403a4675ce8006f1bb29e0fd236ee5133815c9730c3f138eaa5
