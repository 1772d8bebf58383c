"""Builds CloudNativePG and its barman-cloud plugin once into a cache, each with the manifest of its release.

`python -m tests.servers.cloudnative_pg.build` builds the operator. Only the tests on real nodes need the plugin.
"""

import os
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.servers.kubernetes import build as kubernetes

HERE = Path(__file__).resolve().parent
POSTGRES_MAJOR_MIN = 14


@dataclass(frozen=True, kw_only=True)
class Project:
    """`folder` has the `go.mod` that pins it. `manifest` is a path in its sources, and may hold `{version}`."""

    name: str
    folder: Path
    manifest: str

    @property
    def program(self) -> kubernetes.Program:
        module = f"github.com/cloudnative-pg/{self.name}"
        return kubernetes.Program(
            name="manager", package=f"{module}/cmd/manager", module=module, folder=self.folder
        )

    @property
    def version(self) -> str:
        return kubernetes.wanted_version(self.program)

    @property
    def cache(self) -> Path:
        return kubernetes.cache_folder().parents[1] / self.name / self.version


OPERATOR = Project(name="cloudnative-pg", folder=HERE, manifest="releases/cnpg-{version}.yaml")
PLUGIN = Project(name="plugin-barman-cloud", folder=HERE / "barman_plugin", manifest="manifest.yaml")
VERSION = OPERATOR.version


def manager(project: Project = OPERATOR) -> Path:
    return project.cache / project.program.name


def release(project: Project = OPERATOR) -> Path:
    return project.cache / "release.yaml"


def is_built(project: Project = OPERATOR) -> bool:
    return manager(project).is_file() and release(project).is_file()


def find_postgres() -> Path | None:
    """The folder with the programs of Debian's newest PostgreSQL, if the operator supports it."""
    found = {
        int(one.parts[-3]): one.parent for one in Path("/usr/lib/postgresql").glob("[1-9][0-9]/bin/postgres")
    }
    return found[max(found)] if found and max(found) >= POSTGRES_MAJOR_MIN else None


def build_missing(project: Project = OPERATOR) -> None:
    """Raises BuildError."""
    cache, module = project.cache, project.program.module
    cache.mkdir(parents=True, exist_ok=True)
    with kubernetes.alone(cache):
        if is_built(project):
            return
        kubernetes.say(
            f"Building {project.name} {project.version} into {cache}: 2 to 8 minutes on two cores, once."
        )
        go = kubernetes.find_go()
        kubernetes.build_module(go, project.folder, [project.program], cache)
        listed = subprocess.run(
            [go, "list", "-m", "-f", "{{.Dir}}", module],
            cwd=project.folder,
            env={**os.environ, "GOTOOLCHAIN": "local", "GOWORK": "off"},
            capture_output=True,
            text=True,
            check=False,
        )
        source = Path(listed.stdout.strip()) / project.manifest.format(
            version=project.version.removeprefix("v")
        )
        if listed.returncode != 0 or not source.is_file():
            raise kubernetes.BuildError(f"The module {module} has no {source.name}: {listed.stderr.strip()}")
        Path(shutil.copyfile(source, cache / ".release")).replace(release(project))


if __name__ == "__main__":
    try:
        build_missing()
    except kubernetes.BuildError as error:
        raise SystemExit(str(error)) from None
