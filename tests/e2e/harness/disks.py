"""Nodes with `data_dirs`: their directories, and which replica each one has."""

import struct
from pathlib import Path

from harness import wire
from harness.placement import DESCRIBE_LOG_DIRS


def give(node, *names):
    """Lists directories beside the node's file as its `data_dirs`, and returns them. The name `data` is its `data_dir`."""
    paths = [node.directory / name for name in names]
    node.settings = node.settings | {"data_dirs": [str(path) for path in paths]}
    node.tables["storage"] = {"wal_file_size": "4MiB", "disk_timeout": "5m"} | node.tables["storage"]
    return paths


def layout(node, topic):
    """Asks with DescribeLogDirs v1. Returns the topic's partitions by the name of their directory, `None` if it is offline."""
    with wire.Connection(node.port) as connection:
        answer = wire.Reader(connection.request(DESCRIBE_LOG_DIRS, 1, struct.pack(">i", -1)))
    answer.int32()

    def directory():
        error, path = answer.int16(), answer.string()
        topics = dict(answer.array(lambda: (answer.string(), answer.array(lambda: (answer.int32(), answer.bytes(17))[0]))))
        return Path(path).name, None if error else sorted(topics.get(topic, []))

    return dict(answer.array(directory))


def contents(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def swap(one, other):
    between = one.rename(one.with_suffix(".between"))
    other.rename(one)
    between.rename(other)
