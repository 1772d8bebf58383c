"""Builds Velero and its AWS plugin once into a cache: `python -m tests.servers.velero.build`.

`velero/main.go` replaces Velero's own main program, and says why. All other sources are upstream's.
"""

from hashlib import sha256
from pathlib import Path

from tests.servers.kubernetes import build as kubernetes

HERE = Path(__file__).resolve().parent
_VELERO, _PLUGIN = "github.com/vmware-tanzu/velero", "github.com/vmware-tanzu/velero-plugin-for-aws"


def _program(package: str, module: str, folder: Path) -> kubernetes.Program:
    return kubernetes.Program(name=package.rpartition("/")[2], package=package, module=module, folder=folder)


VELERO = _program("./velero", _VELERO, HERE)
RESTORE_HELPER = _program(f"{_VELERO}/cmd/velero-restore-helper", _VELERO, HERE)
PLUGIN = _program(f"{_PLUGIN}/velero-plugin-for-aws", _PLUGIN, HERE / "aws_plugin")
PLUGIN_COPIER = _program(f"{_PLUGIN}/hack/cp-plugin", _PLUGIN, HERE / "aws_plugin")


def built(program: kubernetes.Program) -> Path:
    """The program's file. Builds it if it is missing; raises BuildError."""
    sources = (program.folder / "go.mod", *sorted(program.folder.glob("*/*.go")))
    digest = sha256(b"".join(source.read_bytes() for source in sources)).hexdigest()[:12]
    cache = kubernetes.cache_folder().parents[1] / "velero" / digest
    cache.mkdir(parents=True, exist_ok=True)
    with kubernetes.alone(cache):
        if not (cache / program.name).is_file():
            kubernetes.build_module(kubernetes.find_go(), program.folder, [program], cache)
    return cache / program.name


if __name__ == "__main__":
    try:
        print(*map(built, (VELERO, RESTORE_HELPER, PLUGIN, PLUGIN_COPIER)), sep="\n")
    except kubernetes.BuildError as error:
        raise SystemExit(str(error)) from None
