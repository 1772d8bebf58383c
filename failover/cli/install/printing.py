"""`failover install --print`: writes each cluster's values and manifests for another tool to apply."""

import json
import re
from pathlib import Path

import yaml

from failover.cli import exit_codes, render
from failover.cli.exit_codes import Stop
from failover.cli.install import backup_volume
from failover.cli.install.survey import Layout
from failover.rendering import releases


def print_values(layout: Layout, folder: Path) -> int:
    """Write each cluster's values and manifests into `folder`. Returns the exit code. Raises Stop."""
    try:
        for site in layout.sites:
            file = folder / site.name / "values.yaml"
            if file.exists() and not re.search(rb"(?m)^printed:", file.read_bytes()):
                raise Stop(
                    exit_codes.USAGE,
                    f"{file} was not written by --print, and would be lost: choose another folder, and "
                    "pass your own values with --values",
                )
        for site in layout.sites:
            (folder / site.name).mkdir(parents=True, exist_ok=True)
            values = site.values | {"printed": json.dumps(site.values, sort_keys=True, default=str)}
            (folder / site.name / "values.yaml").write_text(yaml.safe_dump(values), encoding="utf-8")
            (folder / site.name / "manifests.yaml").write_text(
                releases.render_chart(values), encoding="utf-8"
            )
    except OSError as error:
        raise Stop(exit_codes.ERROR, f"{error.filename} cannot be written: {error.strerror}") from None
    render.line(
        f"{folder} has values.yaml and manifests.yaml for {', '.join(one.name for one in layout.sites)}. No cluster was changed."
    )
    for site in layout.controllers:
        for sentence in backup_volume.plan_sentences(site):
            render.paragraph(sentence)
    if layout.sites[0].values["servicesOnly"]:
        render.paragraph(
            "The files contain only the Services so far. Apply them, and repeat this "
            "command once the Services have their addresses."
        )
    else:
        render.paragraph(
            "Once the files are applied, run the same command without --print to create the "
            "Secrets and the store, and to check the installation."
        )
    return exit_codes.DONE
