"""Chooses each cluster's failover image, and describes the etcd image for the plan.

All clusters share one image, unless `--image CLUSTER=IMAGE` gives a cluster its own.
"""

from collections.abc import Iterator, Sequence

from failover.cli import exit_codes
from failover.cli.exit_codes import Stop
from failover.cli.install.record import Record
from failover.cli.install.site import Data, Site, chart_defaults
from failover.cli.install.survey import Layout, by_site
from failover.model.images import IMAGE_NAME

MIRROR_ETCD = (
    "If the nodes cannot reach the etcd image's registry, copy the image to your own registry, and "
    "set `etcd.image` in --values to the copy (docs/guides/installation.md)."
)


def check_image_names(given: Sequence[str]) -> None:
    """Raises Stop for a value of `--image` that no node could pull, whatever its registry holds."""
    for image in (one.rpartition("=")[2] for one in given):
        if image and not IMAGE_NAME.fullmatch(image):
            raise Stop(
                exit_codes.USAGE,
                f"--image: {image!r} is not the name of an image. Write REGISTRY/REPOSITORY:TAG with the repository in lower case "
                "and without https://, such as registry.example/failover:0.5.0. Nothing was changed.",
            )


def etcd_image_sentences(sites: Sequence[Site]) -> Iterator[str]:
    """For the plan: which clusters pull which image of etcd, and how to mirror the chart's. Nothing for a store on SQLite."""
    clusters: dict[str, list[str]] = {}
    for site in (one for one in sites if "etcd" in one.parts):
        clusters.setdefault(site.chart_values["etcd"]["image"], []).append(site.name)
    for image, names in clusters.items():
        advice = f" {MIRROR_ETCD}" if image == chart_defaults()["etcd"]["image"] else ""
        yield f"etcd's image is {image} in {', '.join(names)}.{advice}"


def choose_images(layout: Layout, given: tuple[str, ...], record: Record | None) -> dict[Site, Data]:
    """Return each cluster's Helm values `image` and `ownImage`. Raises Stop."""
    named = by_site(layout.sites, [one for one in given if "=" in one], "--image")
    common = next((one for one in reversed(given) if one and "=" not in one), "")
    own = {site: image for site in layout.sites if (image := _own_image(site, record))}
    usual = "" if all(named.values()) else _shared_image(layout, own, named, record, needed=not common)
    left = [site for site in own if not named[site]]
    if common and common != usual and (behind := [site for site in left if own[site] != common]):
        raise Stop(
            exit_codes.USAGE,
            f"cluster {behind[0].name} would not be upgraded, because it has its own image "
            f"setting ({own[behind[0]]}): add `--image {behind[0].name}=IMAGE`",
        )
    own |= {site: images[-1] for site, images in named.items() if images}
    if not (common := common or usual) and (lacking := [one.name for one in layout.sites if one not in own]):
        raise Stop(
            exit_codes.USAGE,
            f"--image is needed{f' for {lacking[0]}' if own else ''}: name the release's published image, or build "
            "one with `make image` and push it to a registry that the clusters reach",
        )
    return {
        site: {"image": own.get(site, common), "ownImage": own.get(site, common) != common}
        for site in layout.sites
    }


def _own_image(site: Site, record: Record | None) -> str:
    if site.installed:
        return str(site.installed["image"]) if site.installed.get("ownImage") else ""
    return record.own_images.get(site.name, "") if record else ""


def _shared_image(
    layout: Layout, own: dict[Site, str], named: dict[Site, list[str]], record: Record | None, *, needed: bool
) -> str:
    """Return the image shared by controllers without their own. An interrupted upgrade can leave several."""
    sites = [one for one in layout.controllers if one not in own and not named[one]]
    images = {
        str(one["image"])
        for site in sites
        for one in site.workload("controller")
        .get("spec", {})
        .get("template", {})
        .get("spec", {})
        .get("containers", ())
    }
    images = images or {str(one.printed["image"]) for one in sites if "image" in one.printed}
    if len(images) > 1 and needed:
        raise Stop(
            exit_codes.USAGE,
            f"the controllers have different images ({', '.join(sorted(images))}): choose one for all of them with --image",
        )
    return min(images, default=record.image if record else "")
