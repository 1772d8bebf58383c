"""Watches the policy and manifests, in a folder or in the store, and activates each new version."""
