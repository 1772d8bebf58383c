"""Follows the source of the policy and the manifests, a folder or the store, and puts each new version in force."""
