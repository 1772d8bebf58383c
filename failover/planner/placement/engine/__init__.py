"""The placement engine: `solve(problem)` places all workloads in all clusters at once, within their shared capacity.

A "site" is a cluster and a "demand" is a workload. The engine computes on immutable values and knows no policy or verdict;
`placement/adapter.py` translates. It uses no clock or random numbers: ties are broken by a hash of names. Only `problem` works
without numpy, so the other modules are imported when a plan is made, not when a command starts.
"""
