"""Works out how to reach one cluster, from its kubeconfig or from this pod's service account.

Each setting either means the same as in kubectl, or is refused with an error that names it. For safety, TLS verification cannot
be turned off, and a credential plugin runs only if the cluster's `access.execAllowed` lists its absolute path.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from urllib.parse import urlsplit, urlunsplit

from failover.kube.connection.certificates import client_pair, parse_ca_bundle
from failover.kube.connection.config import ClusterConfig, Impersonation, Lifetime
from failover.kube.connection.files import ConfigEntry, load, read_bytes, read_inline_or_file
from failover.kube.connection.plugin_sections import plugin_of
from failover.model.errors import LocalFault
from failover.model.policy import ClusterAccess
from failover.model.proxies import checked_proxy, proxy_from_environment
from failover.policy.path_lists import split_path_list
from failover.secret_files import bearer_token

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
AUTH_PROVIDER_ADVICE = {
    "gcp": "install gke-gcloud-auth-plugin and run `gcloud container clusters get-credentials` again",
    "azure": "run `kubelogin convert-kubeconfig`",
    "oidc": "a controller cannot use a person's login: run `failover join CONTEXT`, which "
    "uses your login to give the controller its own token",
}


def read_config(name: str, access: ClusterAccess, *, personal: bool = False) -> ClusterConfig:
    """The configuration of one cluster. Raises LocalFault that names file, entry and field.

    `personal`: the kubeconfig is a person's own, and may have `auth-provider: oidc`.
    """
    try:
        if access.in_cluster:
            return _in_cluster(name)
        found = load(split_path_list(access.kubeconfig))
        context = found.entry("context", access.context or found.current_context)
        cluster = found.entry("cluster", context.text("cluster"))
        user = found.entry("user", context.text("user"))
        return _config(name, cluster, user, access.exec_allowed, personal=personal)
    except LocalFault as error:
        raise LocalFault(str(error), target=name) from None


def _config(
    name: str, cluster: ConfigEntry, user: ConfigEntry, allowed: Sequence[str], *, personal: bool
) -> ClusterConfig:
    server = _server(cluster)
    if cluster.flag("insecure-skip-tls-verify"):
        raise LocalFault(
            f"{cluster}: insecure-skip-tls-verify is not allowed; set certificate-authority instead"
        )
    authority = read_inline_or_file(cluster, "certificate-authority")
    with _errors_name_field(cluster, "certificate-authority"):
        ca_pem = parse_ca_bundle(authority) if authority else ""
    with _errors_name_field(cluster, "proxy-url"):
        proxy = checked_proxy(cluster.text("proxy-url")) or proxy_from_environment(server, os.environ)
    _check_user(user, personal=personal)
    certificate, key, lifetimes = _client_pair(user)
    in_header = any(user.fields.get(one) for one in ("token", "tokenFile", "username", "password"))
    oidc = user if user.fields.get("auth-provider") and not in_header else None
    fixed = bool(certificate or in_header or oidc)
    # As for kubectl, what stands in the file comes before what a plugin would give.
    plugin = None if fixed else plugin_of(user, cluster, server, authority, allowed)
    if not fixed and plugin is None:
        raise LocalFault(f"{user} has no credentials: no token, certificate, password or plugin")
    return ClusterConfig(
        name=name,
        server=server,
        ca_pem=ca_pem,
        server_name=cluster.text("tls-server-name"),
        proxy=proxy,
        compression=not cluster.flag("disable-compression"),
        token=bearer_token(user.text("token"), f"{user}: token") if user.text("token") else "",
        token_file=str(user.path("tokenFile") or ""),
        username=user.text("username"),
        password=user.text("password"),
        certificate_pem=certificate,
        key_pem=key,
        plugin=plugin,
        oidc=oidc,
        impersonation=_impersonation(user),
        lifetimes=lifetimes,
        user=str(user),
    )


# -- the cluster -------------------------------------------------------------------------------------------------------


def _server(cluster: ConfigEntry) -> str:
    """The server's URL with its path prefix, without query, fragment or trailing slash."""
    text = cluster.text("server").strip()
    try:
        parts = urlsplit(text)
        valid = parts.scheme == "https" and bool(parts.hostname) and parts.port != 0
    except ValueError:
        valid = False
    if not valid:
        raise LocalFault(f"{cluster}: the server {text!r} is not an https address")
    return urlunsplit((parts.scheme, parts.netloc, parts.path.rstrip("/"), "", ""))


@contextmanager
def _errors_name_field(entry: ConfigEntry, key: str) -> Iterator[None]:
    try:
        yield
    except LocalFault as error:
        raise LocalFault(f"{entry}: {key} cannot be used: {error}") from None


# -- the user ----------------------------------------------------------------------------------------------------------


def _check_user(user: ConfigEntry, *, personal: bool) -> None:
    """Refuse what kubectl refuses, and the fields that it no longer supports."""
    if provider := user.fields.get("auth-provider"):
        name = str(provider.get("name", "")) if isinstance(provider, dict) else ""
        instead = AUTH_PROVIDER_ADVICE.get(name, "use a credential plugin (`exec`) instead")
        if not personal or name != "oidc":
            raise LocalFault(f"{user}: auth-provider {name!r} is not supported; {instead}")
        if user.fields.get("exec"):
            raise LocalFault(f"{user} has auth-provider and exec; only one can be used, so remove the other")
    bearer = user.text("token") or user.text("tokenFile")
    if bearer and (user.text("username") or user.text("password")):
        raise LocalFault(f"{user} has a token and a password; only one can be used, so remove the other")


def _client_pair(user: ConfigEntry) -> tuple[str, str, tuple[Lifetime, ...]]:
    certificate, key = (
        read_inline_or_file(user, "client-certificate"),
        read_inline_or_file(user, "client-key"),
    )
    if not certificate:
        return "", "", ()
    if not key:
        raise LocalFault(f"{user} has a client-certificate, but no client-key")
    with _errors_name_field(user, "client-certificate"):
        chain, secret, lifetime = client_pair(certificate, key)
        return chain, secret, (lifetime,)


def _impersonation(user: ConfigEntry) -> Impersonation | None:
    groups, extra = user.fields.get("as-groups") or [], user.fields.get("as-user-extra") or {}
    lists = [groups, *(extra.values() if isinstance(extra, dict) else [None])]
    if not all(isinstance(one, list) and all(isinstance(item, str) for item in one) for one in lists):
        raise LocalFault(
            f"{user}: as-groups must be a list of strings, and as-user-extra must map names to lists of strings"
        )
    name, uid = user.text("as"), user.text("as-uid")
    if not "".join([name, uid, *(item for one in lists for item in one)]).isprintable():
        raise LocalFault(
            f"{user}: an impersonation field (as, as-uid, as-groups or as-user-extra) "
            "contains a line break or a control character"
        )
    if not name:
        if uid or groups or extra:
            raise LocalFault(f"{user}: as-uid, as-groups and as-user-extra need a user in `as`")
        return None
    return Impersonation(
        user=name,
        uid=uid,
        groups=tuple(groups),
        extra=tuple((str(key), tuple(values)) for key, values in extra.items()),
    )


# -- in a pod ----------------------------------------------------------------------------------------------------------


def _in_cluster(name: str) -> ClusterConfig:
    host = os.environ.get("KUBERNETES_SERVICE_HOST", "")
    port = os.environ.get("KUBERNETES_SERVICE_PORT", "")
    try:
        ca_pem = parse_ca_bundle(read_bytes(SERVICE_ACCOUNT / "ca.crt"))
    except OSError as error:
        raise LocalFault(
            f"inCluster: true needs a pod with a service account, and there is none here: {error}"
        ) from None
    if not host or not port:
        raise LocalFault(
            "inCluster: true needs KUBERNETES_SERVICE_HOST and _PORT in the environment, as in a pod"
        )
    server = f"https://[{host}]:{port}" if ":" in host else f"https://{host}:{port}"
    return ClusterConfig(
        name=name,
        server=server,
        ca_pem=ca_pem,
        proxy=proxy_from_environment(server, os.environ),
        token_file=str(SERVICE_ACCOUNT / "token"),
    )
