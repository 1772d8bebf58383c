"""The real controllers of Argo CD and Flux beside a real control plane, and a Git repository for them."""
