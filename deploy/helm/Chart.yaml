apiVersion: v2
name: failover
description: The parts of failover in one cluster. `failover install` writes the values for each cluster of a fleet.
type: application
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.30.0-0"
