"""The real Argo Rollouts controller, beside a real control plane."""
