"""Builds the protobuf classes (`pb`) for the subset of etcd's gRPC API that failover uses, with helpers to compose transactions."""

from types import SimpleNamespace
from typing import Any

from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

FIELDS = {
    "Header": "int64 revision 3",
    "KeyValue": "bytes key 1, int64 mod_revision 3, int64 version 4, bytes value 5",
    "Range": "bytes key 1, bytes range_end 2, int64 limit 3, int64 revision 4, int64 min_mod_revision 10",
    "Ranged": "Header header 1, *KeyValue kvs 2, bool more 3",
    "Put": "bytes key 1, bytes value 2",
    "Delete": "bytes key 1, bytes range_end 2",
    "Operation": "Range range 1, Put put 2, Delete delete 3",
    "Result": "Ranged ranged 1",
    "Compare": "int32 target 2, bytes key 3, int64 version 4, bytes value 7",
    "Txn": "*Compare compare 1, *Operation success 2, *Operation failure 3",
    "Outcome": "Header header 1, bool succeeded 2, *Result responses 3",
    "Compaction": "int64 revision 1",
    "Empty": "",
    "MemberHeader": "uint64 member_id 2",
    "Status": "MemberHeader header 1, int64 size 3, uint64 leader 4, *string errors 8, int64 in_use 9, int64 quota 12",
    "AlarmChange": "int32 action 1, uint64 member_id 2, int32 alarm 3",
    "Alarm": "uint64 member_id 1, int32 alarm 2",
    "Alarms": "*Alarm alarms 2",
    "Member": "uint64 id 1, string name 2, *string peers 3, bool learner 5",
    "NewMember": "*string peers 1",
    "MemberChange": "uint64 id 1, *string peers 2",
    "Members": "*Member members 2",
}
"""The type, name and number of each message's fields. `*` marks a repeated field."""
VERSION, VALUE = 0, 3
"""Targets of a comparison."""


def _build_message_classes() -> Any:
    file, kinds = descriptor_pb2.FileDescriptorProto(name="etcd.proto"), descriptor_pb2.FieldDescriptorProto
    for name, text in FIELDS.items():
        message = file.message_type.add(name=name)
        for kind, field_name, number in (one.split() for one in text.split(", ") if one):
            label = kinds.LABEL_REPEATED if kind[0] == "*" else kinds.LABEL_OPTIONAL
            field = message.field.add(name=field_name, number=int(number), label=label)
            if (kind := kind.lstrip("*")) in FIELDS:
                field.type, field.type_name = kinds.TYPE_MESSAGE, f".{kind}"
            else:
                field.type = getattr(kinds, f"TYPE_{kind.upper()}")
    pool = descriptor_pool.DescriptorPool()
    pool.Add(file)
    return SimpleNamespace(
        **{name: message_factory.GetMessageClass(pool.FindMessageTypeByName(name)) for name in FIELDS}
    )


pb = _build_message_classes()


def has_value(key: bytes, value: bytes) -> Any:
    """Build a transaction condition that `key` has `value`; b"" requires the key to be absent.

    A condition on the revision would accept a writer from before a restored snapshot.
    """
    return pb.Compare(target=VALUE, key=key, value=value) if value else has_version(key, 0)


def has_version(key: bytes, version: int) -> Any:
    return pb.Compare(target=VERSION, key=key, version=version)


def put(key: bytes, value: bytes) -> Any:
    return pb.Operation(put=pb.Put(key=key, value=value))


def get(key: bytes, end: bytes = b"", **options: int) -> Any:
    """Builds a read operation. An empty `range_end` is omitted, because etcd would take it to mean every later key."""
    return pb.Operation(range=pb.Range(key=key, range_end=end or None, **options))


def delete(key: bytes, end: bytes = b"") -> Any:
    return pb.Operation(delete=pb.Delete(key=key, range_end=end or None))


def prefix_end(folder: bytes) -> bytes:
    """The first key after all that begin with `folder`, which ends with a slash."""
    return folder[:-1] + b"0"


def values_in(outcome: Any) -> list[bytes]:
    """Returns the values from a transaction that read single keys, with b"" for an absent key."""
    return [one.ranged.kvs[0].value if one.ranged.kvs else b"" for one in outcome.responses]
