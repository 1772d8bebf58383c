"""Builds an operator once into a cache, and keeps the CRDs of its Go module beside it."""

import os
import subprocess
from dataclasses import dataclass
from pathlib import Path

from tests.servers.kubernetes import build as kubernetes


@dataclass(frozen=True, kw_only=True)
class OperatorBuild:
    """`definitions`: the pattern of its CRD files in the module. `scripts`: files of the module that it executes."""

    title: str
    program: kubernetes.Program
    definitions: str
    scripts: tuple[str, ...] = ()

    @property
    def version(self) -> str:
        return kubernetes.wanted_version(self.program)

    @property
    def cache(self) -> Path:
        return kubernetes.cache_folder().parents[1] / self.title.lower().replace(" ", "-") / self.version

    @property
    def executable(self) -> Path:
        return self.cache / self.program.name

    @property
    def crds(self) -> Path:
        """One YAML file with all CustomResourceDefinitions."""
        return self.cache / "crds.yaml"

    def is_built(self) -> bool:
        return self.executable.is_file() and self.crds.is_file()

    def build_missing(self) -> None:
        """Raises BuildError."""
        cache, program = self.cache, self.program
        cache.mkdir(parents=True, exist_ok=True)
        with kubernetes.alone(cache):
            if self.is_built():
                return
            kubernetes.say(
                f"Building {self.title} {self.version} into {cache}: 3 to 15 minutes on two cores, once."
            )
            go = kubernetes.find_go()
            kubernetes.build_module(go, program.folder, [program], cache)
            listed = subprocess.run(
                [go, "list", "-m", "-f", "{{.Dir}}", program.module],
                cwd=program.folder,
                env={**os.environ, "GOTOOLCHAIN": "local", "GOWORK": "off"},
                capture_output=True,
                text=True,
                check=False,
            )
            sources = sorted(Path(listed.stdout.strip()).glob(self.definitions))
            if listed.returncode != 0 or not sources:
                raise kubernetes.BuildError(
                    f"The module {program.module} has no CRDs: {listed.stderr.strip()}"
                )
            for script in map(Path, self.scripts):
                (cache / script.name).write_bytes((listed.stdout.strip() / script).read_bytes())
                (cache / script.name).chmod(0o755)
            unfinished = cache / ".crds"
            unfinished.write_bytes(b"\n---\n".join(source.read_bytes() for source in sources))
            unfinished.replace(self.crds)

    def main(self) -> None:
        try:
            self.build_missing()
        except kubernetes.BuildError as error:
            raise SystemExit(str(error)) from None
