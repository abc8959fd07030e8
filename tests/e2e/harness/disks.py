"""Nodes with `data_dirs`: their directories, and which replica each one has."""

import struct
from pathlib import Path

from harness import wire
from harness.broker import Chronik
from harness.context import eventually
from harness.flow import read_all
from harness.placement import DESCRIBE_LOG_DIRS
from harness.records import produce_all

ALTER_REPLICA_LOG_DIRS = 34


def with_tmpfs(path, options, *command):
    mount = f'mkdir -p "$0" && mount -t tmpfs -o {options},mode=700 tmpfs "$0" && exec "$@"'
    return ["unshare", "--map-root-user", "--mount", "sh", "-c", mount, path, *command]


class WithMount(Chronik):
    """A node whose directory `mount` is another file system, in a mount namespace of the process."""

    def _command(self):
        return with_tmpfs(self.directory / "mount", "size=2g", *super()._command())


def give(node, *names):
    """Lists directories beside the node's file as its `data_dirs`, and returns them. The name `data` is its `data_dir`."""
    paths = [node.directory / name for name in names]
    node.settings = node.settings | {"data_dirs": [str(path) for path in paths]}
    node.tables["storage"] = {"wal_file_size": "4MiB", "disk_timeout": "5m"} | node.tables["storage"]
    return paths


def layout(node, topic):
    """Returns the topic's partitions by the name of their directory, `None` if it is offline."""
    return {name: None if found is None else sorted(found) for name, found in sizes(node, topic).items()}


def sizes(node, topic):
    """The same with the bytes of each partition, by DescribeLogDirs v1."""
    with wire.Connection(node.port) as connection:
        answer = wire.Reader(connection.request(DESCRIBE_LOG_DIRS, 1, struct.pack(">i", -1)))
    answer.int32()

    def directory():
        error, path = answer.int16(), answer.string()
        topics = dict(answer.array(lambda: (answer.string(), answer.array(lambda: struct.unpack(">iq9x", answer.bytes(21))))))
        return Path(path).name, None if error else dict(topics.get(topic, []))

    return dict(answer.array(directory))


def contents(directory):
    return {path.relative_to(directory): path.read_bytes() for path in directory.rglob("*") if path.is_file()}


def generation(directory):
    """Returns the generation in the ledger of a stopped node's `data_dir`, or in the label of a further directory."""
    name, position = ("ledger.1", 16) if (directory / "ledger.1").exists() else ("label.1", 48)
    return struct.unpack_from(">I", (directory / name).read_bytes(), position)[0]


def swap(one, other):
    between = one.rename(one.with_suffix(".between"))
    other.rename(one)
    between.rename(other)


def futures(node, topic):
    """Returns the size and the lag of the topic's future replicas, by the name of their directory and their partition."""
    with wire.Connection(node.port) as connection:
        answer = wire.Reader(connection.request(DESCRIBE_LOG_DIRS, 1, struct.pack(">i", -1)))
    answer.int32()

    def directory():
        _, path = answer.int16(), answer.string()
        topics = dict(answer.array(lambda: (answer.string(), answer.array(lambda: struct.unpack(">iqq?", answer.bytes(21))))))
        return [((Path(path).name, index), (size, lag)) for index, size, lag, is_future in topics.get(topic, []) if is_future]

    return dict(found for listed in answer.array(directory) for found in listed)


def move(node, topic, partition, path):
    """Asks with AlterReplicaLogDirs v1, and returns the error."""
    body = struct.pack(">i", 1) + wire.string(str(path)) + struct.pack(">i", 1) + wire.string(topic) + struct.pack(">ii", 1, partition)
    with wire.Connection(node.port) as connection:
        return struct.unpack(">h", connection.request(ALTER_REPLICA_LOG_DIRS, 1, body)[-2:])[0]


def write_to_each(cx, topic, partitions, value):
    producer = cx.producer(enable_idempotence=True)
    for partition in partitions:
        produce_all(producer, topic, [(None, value)], partition=partition)


def joined_values(cx, topic, count):
    """Returns the joined values of each partition."""
    read = sorted(read_all(cx, topic, count))
    return [b"".join(value for partition, _, value in read if partition == index) for index in range(count)]


def wait_for_offline(node, topic, expected):
    def offline():
        return sorted(index for index, one in wire.metadata(node.port, [topic]).topics[topic][1].items() if one.leader < 0)

    eventually(lambda: offline() == expected, lambda: f"{expected} have no leader, not {offline()}", timeout_s=60)


def start_with_records(cx, node, *names):
    """Starts a node with a topic that has two partitions in each directory, and `a` in each partition."""
    paths = give(node, *names)
    cx.use(node.start())
    topic = cx.topic(partitions=2 * len(names))
    write_to_each(cx, topic, range(2 * len(names)), b"a")
    return topic, layout(node, topic), paths
