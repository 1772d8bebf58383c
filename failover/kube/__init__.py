"""The only package that talks to Kubernetes API servers. Reads inventory, scales workloads, raises fences and checks permissions.

Requests use aiohttp, and raw JSON is translated into failover's values and errors. The planner decides what to scale, and
execution decides whether that is allowed.

Every request goes through `KubeCluster.connection`, which connects as kubectl would. For example, a probe:

    answer = await cluster.connection.request("GET", "/readyz", timeout_s=3, fresh=True)

`answer.status` may be any HTTP status. LocalFault means a problem on the caller's side (credentials, certificates, proxy) and
says nothing about the cluster. TimeoutError, OSError and aiohttp.ClientError mean that the server did not answer.
"""

from failover.kube.connect import AccessWarning, access_warnings, open_clusters

__all__ = ["AccessWarning", "access_warnings", "open_clusters"]
