"""Saves the objects of the lab's fake Kubernetes API server in a file, in place of etcd: one JSON line for each change.

A lab region that is killed and started again thus has the same cluster identity, objects and replica counts. Pods and events
are not saved. Each line is handed to the kernel before the change is answered, so SIGKILL loses none.
"""

import json
from pathlib import Path
from typing import TextIO

from failover.lab.kubeapi.kinds import CRD_KIND, KINDS, defined_kinds
from failover.lab.kubeapi.objects import LogEntry, Object, ObjectStore

NOT_SAVED = frozenset({"pods", "events"})
WITH_STATUS = frozenset({"Node", "Namespace", "CustomResourceDefinition", "Job"})
VERSIONS_SKIPPED = 1000
"""Status changes are not saved, so a restored store skips this many versions: it must not hand out a version twice."""
ObjectKey = tuple[str, str, str, str]


class Ledger:
    """The saved objects of one cluster."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._last: dict[ObjectKey, str] = {}
        self._file: TextIO | None = None

    def restore(self, store: ObjectStore) -> bool:
        """Load the saved objects into a store, and save its changes from now on. Returns False if there were none."""
        objects = self._read()
        version = store.version
        for (group, plural, namespace, name), value in sorted(objects.items()):
            version = max(version, int(value["metadata"].get("resourceVersion", 0)))
            store.items.setdefault((group, plural), {})[namespace, name] = value
        store.version = version + VERSIONS_SKIPPED if objects else version
        store.compacted = store.version if objects else 0
        store.define_kinds()
        self._compact(objects)
        store.save_change = self._write_change
        return bool(objects)

    def _compact(self, objects: dict[ObjectKey, Object]) -> None:
        """Rewrite the file with one line for each object, dropping an incomplete last line."""
        draft = self._path.with_suffix(".draft")
        draft.write_text(
            "".join(json.dumps([key, value]) + "\n" for key, value in objects.items()), encoding="utf-8"
        )
        draft.rename(self._path)
        self._last = {key: _comparable_text(value) for key, value in objects.items()}
        self._file = self._path.open("a", encoding="utf-8", buffering=1)

    def _read(self) -> dict[ObjectKey, Object]:
        found: dict[ObjectKey, Object] = {}
        lines = self._path.read_text(encoding="utf-8").splitlines() if self._path.exists() else []
        for line in lines:
            try:
                key, value = json.loads(line)
            except ValueError:
                continue  # SIGKILL tore this line; its change was never answered
            if value is None:
                found.pop(tuple(key), None)
            else:
                found[tuple(key)] = value
        definitions = [value for key, value in found.items() if key[:2] == (CRD_KIND.group, CRD_KIND.plural)]
        kinds = KINDS | defined_kinds(definitions, 0.0)
        return {key: value for key, value in found.items() if key[:2] in kinds}

    def _write_change(self, change: LogEntry) -> None:
        if change.kind.plural in NOT_SAVED or self._file is None:
            return
        metadata = change.object["metadata"]
        key = (change.kind.group, change.kind.plural, metadata.get("namespace", ""), metadata["name"])
        value = None if change.type == "DELETED" else _without_status(change.object)
        text = _comparable_text(value)
        if self._last.get(key) != text:
            self._last[key] = text
            self._file.write(json.dumps([key, value]) + "\n")


def _without_status(value: Object) -> Object:
    """The object without its status, which the kubelets rebuild. Kinds in `WITH_STATUS` keep their status, because nothing
    rebuilds it.
    """
    return (
        value
        if value["kind"] in WITH_STATUS
        else {key: item for key, item in value.items() if key != "status"}
    )


def _comparable_text(value: Object | None) -> str:
    """The object as text without its resource version, to see whether it changed."""
    if value is None:
        return ""
    metadata = {key: item for key, item in value["metadata"].items() if key != "resourceVersion"}
    return json.dumps({**value, "metadata": metadata}, sort_keys=True)
