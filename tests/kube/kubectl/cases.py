"""Kubeconfigs as clouds, distributions and people write them. `$server`, `$ca` and the like are filled in by the test."""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Any

import yaml

V1 = "client.authentication.k8s.io/v1"
BETA = "client.authentication.k8s.io/v1beta1"
CA = {"certificate-authority-data": "$ca"}
HERE = {"server": "$server", **CA}
CERTIFICATE = {"client-certificate-data": "$certificate", "client-key-data": "$key"}
TOKEN = {"token": "kubeconfig-u-abcde:x7z"}
ID_TOKEN = "x.eyJleHAiOiA0MTAyNDQ0ODAwfQ.z"  # valid until 2100
EKS = "https://0123ABCD.gr7.eu-west-1.eks.amazonaws.com"
AKS = "https://shop-dns-1a2b.hcp.westeurope.azmk8s.io:443"


@dataclass(frozen=True, kw_only=True)
class Case:
    """One kubeconfig.

    `refused`: what our refusal names, "" if we send what kubectl sends. `differs`: we refuse what kubectl accepts, or the other
    way round, on purpose. `save`: how the text becomes bytes. `more`: a second file of a list.
    """

    name: str
    user: dict[str, Any] = field(default_factory=lambda: TOKEN)
    cluster: dict[str, Any] = field(default_factory=lambda: HERE)
    called: str = "c"
    top: dict[str, Any] = field(default_factory=dict)
    change: Callable[[str], str] = str
    save: Callable[[str], bytes] = str.encode
    more: str = ""
    under: str = ""
    refused: str = ""
    differs: bool = False

    def text(self) -> str:
        """The file as YAML, with `$` places still open."""
        made = {
            "apiVersion": "v1",
            "kind": "Config",
            "clusters": [{"name": self.called, "cluster": self.cluster}],
            "users": [{"name": f"{self.called}-user", "user": self.user}],
            "contexts": [{"name": "c", "context": {"cluster": self.called, "user": f"{self.called}-user"}}],
            "current-context": "c",
        }
        return self.change(yaml.safe_dump(made | self.top, sort_keys=False, width=1_000_000))


def plugin(command: str, *arguments: str, version: str = BETA, **more: Any) -> dict[str, Any]:
    """The user of a credential plugin."""
    return {"exec": {"apiVersion": version, "command": command, "args": list(arguments), **more}}


def extension(name: str, content: Any) -> dict[str, Any]:
    """A cluster's extension."""
    return {"extensions": [{"name": name, "extension": content}]}


ARN = "arn:aws:eks:eu-west-1:123456789012:cluster/shop"
CLOUDS = (
    Case(
        name="eks",
        called=ARN,
        user=plugin("aws", "--region", "eu-west-1", "eks", "get-token", "--cluster-name", "shop"),
    ),
    Case(
        name="eks-profile",
        called=ARN,
        user=plugin(
            "aws",
            "eks",
            "get-token",
            env=[{"name": "AWS_ROLE_ARN", "value": "arn:aws:iam::1:role/ops"}],
            interactiveMode="IfAvailable",
            provideClusterInfo=False,
        ),
    ),
    Case(
        name="eks-alpha",
        user=plugin("aws", "token", version="client.authentication.k8s.io/v1alpha1"),
        refused="apiVersion",
    ),
    Case(
        name="eks-private",
        cluster={"server": EKS, "proxy-url": "$http_proxy", **CA},
        user=plugin("aws", "eks", "get-token"),
    ),
    Case(
        name="gke",
        called="gke_shop_europe-west1_a",
        user=plugin("gke-gcloud-auth-plugin", installHint="Install it", provideClusterInfo=True),
    ),
    Case(
        name="gke-before-1.26",
        user={"auth-provider": {"name": "gcp", "config": {"cmd-path": "gcloud"}}},
        refused="auth-provider 'gcp'",
    ),
    Case(name="aks-admin", called="shop", user={**CERTIFICATE, "token": "0123456789abcdef"}),
    Case(
        name="aks-entra",
        cluster={"server": AKS, "proxy-url": "$http_proxy", **CA},
        user=plugin(
            "kubelogin",
            "get-token",
            "--login",
            "azurecli",
            "--server-id",
            "6dae42f8",
            env=None,
            installHint="\nkubelogin is not installed\n",
            provideClusterInfo=False,
        ),
    ),
    Case(
        name="aks-before-1.26",
        user={"auth-provider": {"name": "azure", "config": {}}},
        refused="kubelogin convert-kubeconfig",
    ),
    Case(name="oke", user=plugin("oci", "ce", "cluster", "generate-token", "--cluster-id", "ocid1", env=[])),
    Case(
        name="digitalocean",
        called="do-fra1-shop",
        user=plugin("doctl", "kubernetes", "cluster", "kubeconfig", "exec-credential", "--version=v1beta1"),
    ),
)
DISTRIBUTIONS = (
    Case(name="k3s", called="default", user=CERTIFICATE),
    Case(name="rke2-chain", user={"client-certificate-data": "$chain", "client-key-data": "$key"}),
    Case(name="kubeadm", called="kubernetes", user=CERTIFICATE, top={"preferences": {}}),
    Case(name="rsa", user={"client-certificate-data": "$rsa_certificate", "client-key-data": "$rsa_key"}),
    Case(
        name="rancher",
        cluster={"server": "$server/k8s/clusters/c-m-x7zq9", **CA},
        under="/k8s/clusters/c-m-x7zq9",
    ),
    Case(
        name="rancher-slash", cluster={"server": "$server/k8s/clusters/c-b/", **CA}, under="/k8s/clusters/c-b"
    ),
    Case(
        name="kind-localhost",
        called="kind-kind",
        cluster={"server": "https://localhost:$port", **CA},
        user=CERTIFICATE,
    ),
    Case(
        name="minikube-files",
        called="minikube",
        cluster={
            "server": "$server",
            "certificate-authority": "$folder/ca.crt",
            **extension(
                "cluster_info", {"provider": "minikube.sigs.k8s.io", "last-update": "Mon, 04 Mar 2026"}
            ),
        },
        user={"client-certificate": "$folder/me.crt", "client-key": "me.key"},
    ),
    Case(
        name="openshift",
        called="api-ocp-example-com:6443",
        cluster={"server": "https://api.ocp.example.com:6443", "proxy-url": "$http_proxy", **CA},
        user={"token": "sha256~AbC-dEf_123"},
    ),
    Case(
        name="teleport",
        cluster={"server": "$server", "tls-server-name": "localhost", **CA},
        user=plugin("tsh", "kube", "credentials", "--kube-cluster=shop"),
    ),
    Case(
        name="pinniped",
        cluster={
            **HERE,
            "tls-server-name": "api.ocp.example.com",
            **extension(V1.replace("/v1", "/exec"), {"audience": 7, "on": True}),
        },
        user=plugin(
            "pinniped", "login", "oidc", version=V1, interactiveMode="Never", provideClusterInfo=True
        ),
    ),
    Case(name="query-in-server", cluster={"server": "$server/a?b=c#d", **CA}, under="/a"),
)
USERS = (
    Case(name="as", user={**TOKEN, "as": "readonly"}),
    Case(
        name="as-all",
        user={
            **CERTIFICATE,
            "as": "jane@example.com",
            "as-uid": "42",
            "as-groups": ["devs", "system:authenticated"],
            "as-user-extra": {"scopes": ["view", "a b"], "example.com/Team%": ["Ä"]},
        },
    ),
    Case(name="groups-without-as", user={**TOKEN, "as-groups": ["devs"]}, refused="as-groups"),
    Case(name="password", user={"username": "ops", "password": "a:b ü"}),
    Case(name="token-and-password", user={**TOKEN, "username": "ops"}, refused="a token and a password"),
    Case(name="token-file", user={"tokenFile": "token"}),
    Case(name="token-file-first", user={**TOKEN, "tokenFile": "$folder/token"}),
    Case(name="token-while-file-is-gone", user={**TOKEN, "tokenFile": "gone"}),
    Case(name="token-file-gone", user={"tokenFile": "gone"}, refused="gone"),
    Case(
        name="certificate-twice",
        user={**CERTIFICATE, "client-certificate": "me.crt"},
        refused="client-certificate",
    ),
    Case(
        name="certificate-without-key", user={"client-certificate-data": "$certificate"}, refused="client-key"
    ),
    Case(
        name="wrong-key",
        user={"client-certificate-data": "$certificate", "client-key-data": "$rsa_key"},
        refused="do not belong together",
    ),
    Case(
        name="key-with-pass-phrase",
        user={"client-certificate-data": "$certificate", "client-key-data": "$locked_key"},
        refused="pass phrase",
    ),
    Case(
        name="oidc",
        user={
            "auth-provider": {
                "name": "oidc",
                "config": {"idp-issuer-url": "https://127.0.0.1", "client-id": "x", "id-token": ID_TOKEN},
            }
        },
        refused="auth-provider 'oidc'",
        differs=True,
    ),
    Case(name="nobody", user={}, refused="no credentials"),
)
PLUGINS = (
    Case(name="token-before-plugin", user={**TOKEN, **plugin("forbidden")}),
    Case(name="certificate-before-plugin", user={**CERTIFICATE, **plugin("forbidden")}),
    Case(name="plugin-beside-file", user=plugin("./bin/aws", "x")),
    Case(name="plugin-with-certificate", user=plugin("$folder/bin/certify")),
    Case(name="plugin-as", user={**plugin("aws"), "as": "readonly"}),
    Case(name="plugin-fails", user=plugin("fails"), refused="Unable to locate credentials"),
    Case(
        name="plugin-missing",
        user=plugin("$folder/bin/none", installHint="brew install none"),
        refused="brew install none",
    ),
    Case(
        name="plugin-other-version",
        user=plugin("certify", version=V1, interactiveMode="Never"),
        refused="returned apiVersion",
    ),
    Case(name="plugin-at-terminal", user=plugin("aws", interactiveMode="Always"), refused="interactiveMode"),
    Case(name="plugin-without-mode", user=plugin("aws", version=V1), refused="interactiveMode"),
)
PROXIES = (
    Case(name="proxy-of-environment", cluster={"server": EKS, **CA}),
    Case(
        name="proxy-password",
        cluster={"server": EKS, "proxy-url": "http://proxy-user:p%40ss@127.0.0.1:$http_port", **CA},
    ),
    Case(name="proxy-tls", cluster={"server": EKS, "proxy-url": "$https_proxy", **CA}),
    Case(name="proxy-socks", cluster={"server": EKS, "proxy-url": "$socks_proxy", **CA}),
    Case(
        name="proxy-socks-password",
        cluster={
            "server": EKS,
            "proxy-url": "socks5://proxy-user:p%40ss@127.0.0.1:$socks_port",
            "tls-server-name": "localhost",
            **CA,
        },
    ),
    Case(
        name="proxy-ftp", cluster={"server": EKS, "proxy-url": "ftp://127.0.0.1", **CA}, refused="proxy-url"
    ),
)


def _wrapped(text: str) -> str:
    """Base64 in a block of lines, as `base64` prints it."""
    return text.replace(" $ca\n", " |\n      $ca_wrapped\n")


FILES = (
    Case(name="tabs", change=lambda text: text.replace("\n", "\t\n").replace("server: ", "server:\t")),
    Case(name="windows-lines", change=lambda text: text.replace("\n", "\r\n")),
    Case(name="utf-8-mark", save=lambda text: text.encode("utf-8-sig")),
    Case(name="utf-16", save=lambda text: text.encode("utf-16")),
    Case(name="json", change=lambda text: json.dumps(yaml.safe_load(text), indent="\t")),
    Case(name="wrapped-base64", change=_wrapped),
    Case(name="folded-base64", change=lambda text: _wrapped(text).replace(" |\n", "\n"), differs=True),
    Case(name="ca-comment", cluster={"server": "$server", "certificate-authority": "bundle.pem"}),
    Case(name="ca-intermediate", cluster={"server": "$server", "certificate-authority": "leaf.pem"}),
    Case(
        name="ca-twice", cluster={**HERE, "certificate-authority": "ca.crt"}, refused="certificate-authority"
    ),
    Case(
        name="ca-empty-words",
        cluster={"server": "$server", "certificate-authority": "token"},
        refused="certificate-authority",
    ),
    Case(
        name="unknown-fields",
        cluster={**HERE, "colour": "red"},
        user={**TOKEN, "tokenfile": "x"},
        top={"more": [1]},
    ),
    Case(name="no-kind", top={"apiVersion": None, "kind": None}),
    Case(name="other-kind", top={"kind": "Secret"}, refused="not a kubeconfig"),
    Case(name="second-document", change=lambda text: f"---\n{text}---\na: b\n"),
    Case(
        name="anchor",
        change=lambda text: f"x: &t {{token: abc}}\n{text}".replace(
            "token: kubeconfig-u-abcde:x7z", "<<: *t"
        ),
    ),
    Case(
        name="same-name-twice",
        top={"users": [{"name": "c-user", "user": TOKEN}] * 2},
        refused="two entries 'c-user'",
    ),
    Case(name="number-as-token", user={"token": 123456}, refused="token is not a string"),
    Case(name="date-as-user", change=lambda text: text.replace("token: ", "as: 2026-01-01\n    token: ")),
    Case(
        name="merged",
        user={"token": "first"},
        top={"contexts": None},
        more="contexts: [{name: c, context: {cluster: c, user: c-user}}]\ncurrent-context: other\nusers: [{name: c-user, user: {token: second, as: x}}]\n",
    ),
    Case(name="no-compression", cluster={**HERE, "disable-compression": True}),
    Case(
        name="no-verification",
        cluster={"server": "$server", "insecure-skip-tls-verify": True},
        refused="insecure-skip-tls-verify",
        differs=True,
    ),
)
CASES = (*CLOUDS, *DISTRIBUTIONS, *USERS, *PLUGINS, *PROXIES, *FILES)
