"""The build backend: builds the wheel and the sdist from the files in `files.txt`, and from nothing else.

A clone may also hold a user's keys, and the leftovers of earlier builds. setuptools would find those, so it runs in a copy of
the listed files. This module runs before failover is installed, and imports nothing from it.
"""

import shutil
from contextlib import chdir
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

FILE_LIST = "failover/shipped/files.txt"


def copy_listed_files(source: Path, target: Path) -> None:
    """Raises SystemExit if a file is missing, or if an example policy has been edited."""
    for line in (source / FILE_LIST).read_text(encoding="utf-8").splitlines():
        if line.startswith("#"):
            continue
        name, _, digest = line.partition(" sha256:")
        file = (source / name).resolve()
        if not file.is_file():
            raise SystemExit(
                f"{file} is missing. Restore it; if you removed it from the project, run `make schema`."
            )
        # The examples have the names that users give their own policies, such as policies/dns.yaml.
        if digest and sha256(file.read_bytes()).hexdigest() != digest:
            raise SystemExit(
                f"{file} has been edited, and everybody who gets the package or the image could read it. Move your "
                "policies to a folder of their own, and restore this example. If you changed the example for the "
                "project, run `make schema`."
            )
        (target / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target / name)


def _build_in_a_copy(hook: str, directory: str, config_settings: Any) -> str:
    from setuptools import build_meta

    output = Path(directory).resolve()
    with TemporaryDirectory() as copy:
        copy_listed_files(Path.cwd(), Path(copy))
        if hook == "build_wheel":  # an installation has no setuptools, and builds nothing
            Path(copy, FILE_LIST).with_name("packing.py").unlink()
        with chdir(copy):
            return str(getattr(build_meta, hook)(str(output), config_settings))


# The hooks of PEP 517 and PEP 660.


def build_wheel(wheel_directory: str, config_settings: Any = None, metadata_directory: Any = None) -> str:
    return _build_in_a_copy("build_wheel", wheel_directory, config_settings)


def build_sdist(sdist_directory: str, config_settings: Any = None) -> str:
    return _build_in_a_copy("build_sdist", sdist_directory, config_settings)


def build_editable(wheel_directory: str, config_settings: Any = None, metadata_directory: Any = None) -> str:
    """An editable installation only points to the clone, and packs no file."""
    from setuptools import build_meta

    return str(build_meta.build_editable(wheel_directory, config_settings, metadata_directory))
