"""Creates, replaces and revokes the tokens with which the controller logs in to a cluster as failover's ServiceAccount.

The requests use the credentials of the cluster's "owner": the administrator who runs `failover join`.
"""

import asyncio
import base64
from contextlib import suppress
from typing import Any

from failover.kube.connection.config import ClusterConfig, token_claims
from failover.kube.connection.responses import NoSuchPath
from failover.kube.connection.transport import Transport
from failover.kube.fence import FENCE_NAMESPACE
from failover.kube.joining.owner import ACCOUNT_PATH, FLEET_ANNOTATION, TOKEN, TOKEN_SECRET, OwnedCluster
from failover.kube.permissions.rbac import ACCOUNT
from failover.model.errors import LocalFault, TargetError, Unauthorized

TOKEN_WITHIN_S = 10.0
SECRET_PATH = f"/api/v1/namespaces/{FENCE_NAMESPACE}/secrets/{TOKEN}"
SECRET_CLAIM = "kubernetes.io/serviceaccount/secret.name"  # noqa: S105 - the name of a claim
SUBJECT = f"system:serviceaccount:{FENCE_NAMESPACE}:{ACCOUNT}"


async def make_token(cluster: OwnedCluster, lasting_s: int | None) -> str:
    """Returns a token that the cluster accepts. It expires only if `lasting_s` is given. Raises TargetError."""
    if lasting_s is not None:
        wanted = {"spec": {"expirationSeconds": lasting_s}}
        try:
            answer = await cluster.transport.send("POST", f"{ACCOUNT_PATH}/token", wanted)
        except NoSuchPath:
            sentence = (
                "the cluster issues no expiring tokens, because its API server, or a proxy in front of it, "
                "does not serve the TokenRequest API (404 for serviceaccounts/token): join without `--token-for`"
            )
            raise LocalFault(sentence, target=cluster.config.name) from None
        return str(answer["status"]["token"])
    token = await _token_of_secret(cluster)
    if await is_refused(cluster, token):  # an earlier account's, or signed with an earlier key
        await cluster.delete(SECRET_PATH)
        token = await _token_of_secret(cluster)
        if await is_refused(cluster, token):
            sentence = (
                "the cluster refuses even a new token of failover's ServiceAccount: a proxy or gateway in "
                "front of its API server might not accept ServiceAccount tokens"
            )
            raise LocalFault(sentence, target=cluster.config.name)
    return token


async def renew_account(cluster: OwnedCluster, fleet: str) -> None:
    """Recreates the ServiceAccount, which revokes all its tokens. Its permissions remain, because bindings refer to it by name.
    Raises TargetError.

    Recreating only the Secret is not enough: under the same name, Kubernetes signs the same token again.
    """
    before = (await cluster.read(ACCOUNT_PATH) or {}).get("metadata", {})
    kept = {key: before[key] for key in ("labels", "annotations") if key in before}
    metadata = {
        "name": ACCOUNT,
        "namespace": FENCE_NAMESPACE,
        "annotations": {FLEET_ANNOTATION: fleet},
        **kept,
    }
    account = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": metadata}
    await cluster.apply(account)  # fails for a person who could delete it, and not create it
    await cluster.delete(ACCOUNT_PATH)
    await cluster.apply(account)
    await cluster.delete(SECRET_PATH)


async def _token_of_secret(cluster: OwnedCluster) -> str:
    for _ in range(int(TOKEN_WITHIN_S / 0.2)):
        secret = await cluster.read(SECRET_PATH)
        if token := _token_in(secret):
            return token
        if not secret:
            await cluster.apply(TOKEN_SECRET)
        await asyncio.sleep(0.2)
    sentence = (
        f"{cluster.config.name} does not issue long-lived ServiceAccount tokens: use "
        "`--token-for 720h`, and renew the token before it expires"
    )
    raise LocalFault(sentence, target=cluster.config.name)


def _token_in(secret: dict[str, Any] | None) -> str:
    return base64.b64decode(((secret or {}).get("data") or {}).get("token") or "").decode()


async def is_refused(cluster: OwnedCluster, token: str) -> bool:
    """Whether the cluster refuses a token, or is about to: an API server remembers a good one for 10 s after it was revoked."""
    claims = token_claims(token)
    named = claims.get("kubernetes.io/serviceaccount/service-account.uid") or (
        (claims.get("kubernetes.io") or {}).get("serviceaccount") or {}
    ).get("uid")
    account = await cluster.read(ACCOUNT_PATH)
    if named and account and claims.get("sub") == SUBJECT and named != account["metadata"]["uid"]:
        return True
    if claims.get(SECRET_CLAIM) == TOKEN:
        secret = await cluster.read(SECRET_PATH)
        if secret is not None and _token_in(secret) != token:
            return True
    return await is_answered_with_401(cluster, token)


async def is_answered_with_401(cluster: OwnedCluster, token: str) -> bool:
    transport = Transport(_with_token(cluster.config, token), cluster.clock)
    try:
        await transport.get("/api")
    except TargetError as error:
        return isinstance(error, Unauthorized)
    finally:
        await transport.close()
    return False


def lifetime_s(token: str) -> int | None:
    """A token's total lifetime in seconds; None if it never expires."""
    claims = token_claims(token)
    with suppress(KeyError, TypeError, ValueError):
        return int(claims["exp"]) - int(claims["iat"])
    return None


def _with_token(config: ClusterConfig, token: str) -> ClusterConfig:
    """The owner's connection settings, with this token instead of the owner's credentials."""
    return ClusterConfig(
        name=config.name,
        server=config.server,
        ca_pem=config.ca_pem,
        server_name=config.server_name,
        proxy=config.proxy,
        token=token,
    )
