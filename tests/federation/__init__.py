"""The session of docs/guides/federation.md, played in the lab or on real control planes, with kubectl as its witness."""
