"""One of a node's directories, or one of its two copies of a replica, is older or worse than the other."""

import shutil
import signal
import struct

from confluent_kafka import TopicPartition
from harness import commands, tiering
from harness.context import equal, eventually
from harness.disks import generation, give, move
from harness.flow import read_all
from harness.records import produce_all
from harness.registry import breadth, case
from harness.starts import assert_refused
from harness.status import wait_for_problem
from harness.store import Directory

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
# A read verifies a megabyte at a time.
VALUES = [b"a" * 800_000, b"b" * 800_000, b"the value in the middle", b"last"]


def segments(directory):
    return sorted(path for path in directory.glob("topics/*/*/*.log") if "0" * 31 not in str(path))


def values(cx, topic):
    return [value for _, _, value in read_all(cx, topic, 1)]


def with_old_copy(cx):
    """Returns a stopped node whose replica has moved, and has since got damage that no start looks at. Its old copy is back."""
    node = cx.new_broker("node")
    first, second = give(node, "data", "second")
    cx.use(node.start())
    commands.run(cx, "setting", "set", f"cordoned.log.dirs={first}", "--broker", 1)
    topic, producer = cx.topic(), cx.producer(compression_type="none")
    for value in VALUES:
        produce_all(producer, topic, [(None, value)])
    commands.run(cx, "setting", "unset", "cordoned.log.dirs", "--broker", 1)
    equal(node.stop(), 0)
    before = shutil.copytree(second, cx.directory / "before", ignore=shutil.ignore_patterns("label*"))
    equal(move(node.start(), topic, 0, first), 0)
    eventually(lambda: not segments(second), "the replica has moved", timeout_s=90)
    equal(node.stop(), 0)
    # The disk has missed the deletion, as after a crash.
    for label in second.glob("label*"):
        shutil.copy(label, before)
    shutil.rmtree(second)
    before.rename(second)
    [new] = segments(first)
    new.write_bytes(new.read_bytes().replace(b"in the middle", b"IN THE MIDDLE"))
    return node, topic, new, second


@case(**OWN)
def an_old_copy_mends_damage_that_nobody_has_read(cx):
    node, topic, new, second = with_old_copy(cx)
    refused = commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", bootstrap=False, code=commands.REFUSED)
    assert "old copy" in " ".join(refused.error.split()), refused
    # The command has listed the damage.
    (node.data_dir / "metadata/damaged").unlink()
    node.start()
    eventually(lambda: VALUES[2] in new.read_bytes(), "the old copy mends the new one", timeout_s=60)
    equal(values(cx, topic), VALUES)
    eventually(lambda: not segments(second), "the old copy goes", timeout_s=90)


@breadth
@case(**OWN)
def an_old_copy_stays_with_the_records_that_the_new_one_has_given_up(cx):
    node, _, new, second = with_old_copy(cx)
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", "--force", bootstrap=False)
    assert VALUES[2] not in new.read_bytes()
    [old] = segments(second)
    node.start()
    eventually(lambda: str(old.parent) in tiering.problem(node, "OLD_COPIES_KEPT"), "the status names the old copy")
    equal(node.stop(), 0)
    assert VALUES[2] in old.read_bytes()


@breadth
@case(**OWN)
def an_old_copy_stays_if_both_have_other_damage_in_one_segment(cx):
    node, _, new, second = with_old_copy(cx)
    [old] = segments(second)
    old.write_bytes(old.read_bytes().replace(b"b" * 800_000, b"B" * 800_000))
    new.write_bytes(new.read_bytes().replace(b"b" * 800_000, b"B" * 800_000))
    node.start()
    eventually(lambda: "no other replica has them" in node.log_path.read_text(), "the node has tried the old copy", timeout_s=60)
    equal(node.stop(), 0)
    node.start()
    eventually(lambda: str(old.parent) in tiering.problem(node, "OLD_COPIES_KEPT"), "the status names the old copy")
    assert VALUES[2] in old.read_bytes()


def set_data_dir_back(cx, end):
    """Puts back a snapshot of `data_dir` that lacks only a change of a config, and that the ledger cannot tell."""
    node = cx.new_broker("node")
    (other,) = give(node, "other")
    cx.use(node.start())
    topic, snapshot = cx.topic(), cx.directory / "snapshot"
    produce_all(cx.producer(), topic, [(None, b"v")])

    def stamps():
        return struct.unpack_from(">I", (other / "label.1").read_bytes(), 52)[0]

    def await_stamp():
        before = stamps()
        eventually(lambda: stamps() > before + 1, "the label is stamped")

    await_stamp()
    node.process.send_signal(signal.SIGSTOP)
    shutil.copytree(node.data_dir, snapshot, ignore=shutil.ignore_patterns("node.sock", "ledger.*"))
    node.process.send_signal(signal.SIGCONT)
    commands.run(cx, "topic", "set", topic, "retention.ms=-1")
    await_stamp()
    node.process.send_signal(signal.SIGSTOP)
    for ledger in node.data_dir.glob("ledger.*"):
        shutil.copy(ledger, snapshot)
    node.process.send_signal(signal.SIGCONT)
    await_stamp()
    end(node)
    shutil.rmtree(node.data_dir)
    snapshot.rename(node.data_dir)
    return node


@case(**OWN)
def a_snapshot_of_data_dir_from_the_last_run_stops_the_start(cx):
    assert_refused(set_data_dir_back(cx, lambda node: node.stop()), "newer than data_dir")


@case(**OWN)
def after_a_crash_it_is_reported(cx):
    node = set_data_dir_back(cx, lambda node: node.kill())
    if generation(node.directory / "other") > generation(node.data_dir):
        # The node has just saved its ledger, as it does twice a minute.
        assert_refused(node, "newer than data_dir")
    else:
        refused = commands.run(cx, "repair", "-d", node.data_dir, bootstrap=False, code=None)
        assert "newer than data_dir" in " ".join(refused.error.split()), refused
        node.start()
        wait_for_problem(cx, "RECORDS_LOST")


def with_older_data_dir(cx, later):
    """Returns a node with the records `a` and `b`, whose `data_dir` is from between them and from before `later`."""
    node = cx.new_broker("node")
    second, third = give(node, "second", "third")
    cx.use(node.start())
    commands.run(cx, "setting", "set", f"cordoned.log.dirs={third}", "--broker", 1)
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"a")])
    commands.run(cx, "setting", "unset", "cordoned.log.dirs", "--broker", 1)
    equal(node.stop(), 0)
    snapshot = shutil.copytree(node.data_dir, cx.directory / "snapshot")
    later(node.start(), topic, second, third)
    produce_all(cx.producer(), topic, [(None, b"b")])
    equal(node.stop(), 0)
    shutil.rmtree(node.data_dir)
    snapshot.rename(node.data_dir)
    for directory in second, third:
        (directory / "accept-disk").touch()
    return node.start(), topic


def goes_on_with_all_records(cx, node, topic):
    produce_all(cx.producer(), topic, [(None, b"c")])
    equal(node.stop(), 0)
    commands.run(cx, "repair", "-d", node.data_dir, bootstrap=False)
    node.start()
    equal(values(cx, topic), [b"a", b"b", b"c"])


@case(**OWN)
def the_records_of_later_leader_epochs_outlast_an_older_data_dir(cx):
    def restart(node, *_):
        for _ in range(4):
            equal(node.stop(), 0)
            node.start()

    goes_on_with_all_records(cx, *with_older_data_dir(cx, restart))


@breadth
@case(**OWN)
def so_does_a_replica_that_has_moved_since(cx):
    def move_on(node, topic, second, third):
        equal(move(node, topic, 0, third), 0)
        eventually(lambda: not segments(second), "the replica has moved", timeout_s=90)

    goes_on_with_all_records(cx, *with_older_data_dir(cx, move_on))


@breadth
@case(**OWN)
def a_moved_replica_without_records_is_still_the_latest(cx):
    node = cx.use(cx.new_broker("node"))
    first, second = give(node, "data", "second")
    node.start()
    commands.run(cx, "setting", "set", f"cordoned.log.dirs={second}", "--broker", 1)
    topic = cx.topic()
    produce_all(cx.producer(), topic, [(None, b"deleted")])
    commands.run(cx, "setting", "unset", "cordoned.log.dirs", "--broker", 1)
    equal(node.stop(), 0)
    snapshot = shutil.copytree(first, cx.directory / "snapshot")
    equal(move(node.start(), topic, 0, second), 0)
    eventually(lambda: not segments(first), "the replica has moved", timeout_s=90)
    produce_all(cx.producer(), topic, [(None, b"deleted")] * 2)
    admin = cx.admin()
    # A new client finds no leader for DeleteRecords until it has the topic's metadata.
    admin.list_topics(topic, 30)
    [deleted] = admin.delete_records([TopicPartition(topic, 0, 3)]).values()
    deleted.result(60)
    equal(node.stop(), 0)
    shutil.rmtree(first)
    snapshot.rename(first)
    (second / "accept-disk").touch()
    node.start()
    produce_all(cx.producer(), topic, [(None, b"new")])
    equal([(offset, value) for _, offset, value in read_all(cx, topic, 1)], [(3, b"new")])


@breadth
@case(**OWN)
def the_log_names_the_tiered_offsets_that_an_older_data_dir_lacks(cx):
    node, store = cx.use(cx.new_broker("node")), Directory(cx)
    (other,) = give(node, "other")
    store.attach(node)
    node.start()
    topic = tiering.TieredTopic(cx, store)
    equal(node.stop(), 0)
    snapshot = shutil.copytree(node.data_dir, cx.directory / "snapshot")
    node.start()
    topic.fill(300)
    equal(node.stop(), 0)
    shutil.rmtree(node.data_dir)
    snapshot.rename(node.data_dir)
    (other / "accept-disk").touch()
    assert "may have lost the tiered segments with the offsets 0 to " in node.start().log_path.read_text()


@breadth
@case(**OWN)
def a_start_restores_the_list_of_given_up_offsets_and_removes_an_unused_consent(cx):
    node, *_ = with_old_copy(cx)
    commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", "--force", bootstrap=False)
    path, consent = node.data_dir / "metadata/given-up", node.data_dir / "accept-disk"
    whole = path.read_bytes()
    for harm in path.unlink, lambda: path.write_bytes(b""), lambda: path.write_bytes(whole[:-1] + bytes([whole[-1] ^ 1])):
        harm()
        consent.touch()
        equal(node.start().stop(), 0)
        equal((path.read_bytes(), consent.exists()), (whole, False))


@breadth
@case(**OWN)
def an_operator_can_copy_a_segment_back_from_the_old_copy(cx):
    node, topic, new, second = with_old_copy(cx)
    [old] = segments(second)
    shutil.copy(old, new)
    node.start()
    equal(values(cx, topic), VALUES)
    assert "are damaged" not in node.log_path.read_text()
