"""Compares container images across clusters, checks their names, and finds the region of their registry.

Regions often pull one release from different registries or mirrors, so the host and the path before the image's name do not count.
"""

import json
import re
from collections.abc import Iterator
from functools import lru_cache

from failover.model.values import value_type

Images = tuple[tuple[str, str], ...]
"""The name and image of each container of a pod template, including init containers. Empty if unknown."""

DIGEST_SHOWN = len("sha256:") + 12
_LABEL = r"[a-zA-Z0-9](?:[a-zA-Z0-9-]*[a-zA-Z0-9])?"
_COMPONENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
IMAGE_NAME = re.compile(
    rf"(?:(?:{_LABEL}(?:\.{_LABEL})*|\[[0-9a-fA-F:]+\])(?::[0-9]+)?/)?"  # registry
    rf"{_COMPONENT}(?:/{_COMPONENT})*"  # repository
    r"(?::\w[\w.-]{0,127})?"  # tag
    r"(?:@(?:sha256:[0-9a-f]{64}|sha384:[0-9a-f]{96}|sha512:[0-9a-f]{128}))?",
    re.ASCII,
)
"""The grammar of github.com/distribution/reference. For any other name, the kubelet reports InvalidImageName."""
NAME_LENGTH_MAX = 520
"""255 characters for the name, 128 for the tag and 135 for the digest, with their separators."""


@value_type
class ContainerImage:
    """`registry/path/name:tag@digest`. A part that the reference omits is ""."""

    registry: str
    name: str
    tag: str
    digest: str

    def __str__(self) -> str:
        tag, digest = self.tag and f":{self.tag}", self.digest and f"@{self.digest[:DIGEST_SHOWN]}"
        return f"{self.name}{tag}{digest}"

    def differs_from(self, other: ContainerImage) -> bool:
        """Whether the two are known to be different releases. A tag alone cannot be compared with a digest alone."""
        if self.digest and other.digest:
            return self.digest != other.digest
        return bool(self.tag and other.tag) and self.tag != other.tag


@lru_cache(maxsize=4096)
def parse_container_image(text: str) -> ContainerImage:
    rest, _, digest = text.partition("@")
    first, slash, _ = rest.partition("/")
    name, _, tag = rest.rpartition("/")[2].partition(":")
    is_host = slash and ("." in first or ":" in first or first == "localhost")
    return ContainerImage(
        registry=first if is_host else "", name=name, tag=tag or ("" if digest else "latest"), digest=digest
    )


def differing_image(ours: Images, theirs: Images) -> tuple[ContainerImage, ContainerImage] | None:
    """The first pair of images that are known to differ.

    Containers are paired by name, or else by their image's name. A sidecar that only one side has is no difference.
    """
    if ours == theirs:
        return None
    others = {container: parse_container_image(image) for container, image in theirs}
    renamed = {image.name: image for container, image in others.items() if container not in dict(ours)}
    for container, text in ours:
        image = parse_container_image(text)
        other = others.get(container) or renamed.get(image.name)
        if other is not None and image.differs_from(other):
            return image, other
    return None


@lru_cache(maxsize=4096)
def is_registry_in(registry: str, region: str) -> bool:
    """Whether the host has the region as a label of its own, like those of Amazon ECR and Google Artifact Registry."""
    return (
        re.search(rf"(^|\.){re.escape(region.lower())}(\.[^.]+\.|-docker\.pkg\.dev$)", registry.lower())
        is not None
    )


def invalid_image_warnings(body: str) -> Iterator[str]:
    """Names the containers in an object's JSON that can never start. An image is not quoted: it may hold a password."""
    if '"containers"' not in body:
        return
    # A Pod has its containers in `spec`, a workload or Job in its template, and a CronJob in its Job's template.
    spec = json.loads(body).get("spec")
    for key in ("jobTemplate", "template"):
        if isinstance(spec, dict) and isinstance(spec.get(key), dict):
            spec = spec[key].get("spec")
    for key in ("initContainers", "containers"):
        containers = spec.get(key) if isinstance(spec, dict) else None
        for container in containers if isinstance(containers, list) else ():
            image = container.get("image") if isinstance(container, dict) else None
            if not isinstance(image, str) or (len(image) <= NAME_LENGTH_MAX and IMAGE_NAME.fullmatch(image)):
                continue
            remedy = (
                "Helm wrote a numeric tag with an exponent, so put the tag in quotes in the values"
                if re.search(r":[0-9.]+e\+[0-9]+$", image[-NAME_LENGTH_MAX:])
                else "write REGISTRY/REPOSITORY:TAG, with the repository in lower case"
            )
            yield f"container {container.get('name')} cannot start, because its image name is invalid: {remedy}"
