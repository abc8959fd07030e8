"""The time in which neither cluster accepts records is short, or the status reports it. A copy leaves other topics their disk."""

import shutil
import time
from pathlib import Path

from confluent_kafka import TopicPartition
from harness import commands, transactions, wire
from harness.backups import commit, committed, fill
from harness.configs import config_values
from harness.context import equal, eventually
from harness.links import (
    OWN,
    POLICY_VIOLATION,
    READ_ONLY,
    Site,
    linked,
    shows_trouble,
    start,
    wait_for_obstacle,
    wait_until_equal,
    wait_until_well,
)
from harness.registry import breadth, case
from harness.status import problems


@case(**OWN)
def no_transaction_moves_the_end_of_a_closed_source(cx):
    """A promotion waits until that end stands still. Version 3 adds a partition by a request of its own, and version 12 by Produce."""
    topic = cx.topic()
    transactions.begin(first := transactions.producer(cx), topic, "before")
    commands.run(cx, "topic", "set", topic, f"{READ_ONLY}=true")
    first.commit_transaction(60)
    transactions.shows(cx, topic, [b"before"])
    adding, producing = transactions.RawProducer(cx, topic), transactions.RawProducer(cx, topic)
    equal([adding.add_partition(), *producing.produce(0, version=12)], [POLICY_VIOLATION] * 2)
    # A new instance aborts the transaction of the former one, and waits for its markers.
    for former in adding, producing:
        transactions.producer(cx, former.name)
    commands.run(cx, "topic", "set", topic, "--unset", READ_ONLY)
    transactions.begin(first, topic, "after")
    equal(transactions.stable_offset(cx, topic), 2)


@breadth
@case(**OWN)
def a_source_stays_open_while_its_producers_outrun_the_copy(cx):
    east, west = linked(cx, throttle="128KiB")
    topic, writer = east.topic(), transactions.producer(east, transaction_timeout_ms=600_000)
    wait_until_equal(east, west, topic)
    transactions.begin(writer, topic, "holds the copy back")
    west.link("promote", topic, "--no-wait")
    wait_for_obstacle(west, "stays open: 1 offsets")
    fill(east, topic, 50)
    wait_for_obstacle(west, "stays open: 201 offsets")
    writer.commit_transaction(60)
    eventually(lambda: west.bounds(topic)[0][1] > 1, "the copy passes the end from the start of the promotion", 60)
    wait_for_obstacle(west, "stays open: 1")
    equal(east.offer(topic), 0)


@case(**OWN)
def a_cancelled_promotion_shows_its_closed_source(cx):
    east, west = linked(cx)
    moved, staying, writer = east.topic(), east.topic(), transactions.producer(east, transaction_timeout_ms=600_000)
    writer.begin_transaction()
    for topic in moved, staying:
        wait_until_equal(east, west, topic)
        writer.produce(topic, "open")
        equal(writer.flush(60), 0)
        commands.run(east, "topic", "set", topic, f"{READ_ONLY}=true")
    west.link("promote", moved, staying, "--no-wait")
    west.link("resume", moved, staying)
    writer.commit_transaction(60)
    for topic in moved, staying:
        assert "neither cluster" in shows_trouble(west, topic, "SOURCE_CLOSED", f"--unset {READ_ONLY}")["detail"]
    west.restart().wait_for_state(moved, "SOURCE_CLOSED")
    west.link("promote", moved)
    commands.run(east, "topic", "set", staying, "--unset", READ_ONLY)
    wait_until_well(west, staying)
    equal((west.values(moved), config_values(east, "topic", moved)[READ_ONLY]), (["open"], "true"))


@breadth
@case(**OWN)
def a_backlog_leaves_the_reserve_of_its_disk(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    node = west.link_to(east).broker
    node.disk_mib, node.tables["storage"] = 300, {"disk_reserve": "32MiB", "wal_file_size": "8MiB"}
    start(east, west)
    topic, own = east.topic(), west.topic()
    wait_until_equal(east, west, topic)
    west.link("pause", topic)
    west.wait_for_state(topic, "PAUSED")
    fill(east, topic, 100)
    filler = Path(f"/proc/{node.pid}/root{node.data_dir}/filler")
    filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - (100 << 20)))
    west.write(own, "before")
    west.link("resume", topic)
    assert "backlog waits for free space" in shows_trouble(west, topic, "REFUSED", "remove the reason")["detail"]
    equal((west.offer(own), "DISK_FULL" in problems(west)), (0, False))
    filler.unlink()
    wait_until_equal(east, west, topic)
    wait_until_well(west, topic)


@breadth
@case(**OWN)
def a_group_that_would_block_a_promotion_leaves_the_source_open(cx):
    east, west = linked(cx)
    topic, own = east.topic(), west.topic()
    east.write(topic, "first")
    west.write(own, "here")
    member = west.consumer("billing")
    member.subscribe([own])
    eventually(lambda: member.poll(0.1) and member.assignment(), "the group has a member here", 60)
    commit(east, "billing", topic, 1)
    wait_until_equal(east, west, topic)
    west.link("promote", topic, "--keep-group-offsets", "--no-wait")
    wait_for_obstacle(west, "the source stays open: group `billing` has members here")
    east.write(topic, "second")
    member.close()
    west.wait_for_state(topic, "PROMOTED")
    equal((west.values(topic), committed(west, "billing", topic)[0]), (["first", "second"], 1))


@breadth
@case(**OWN)
def a_long_wait_at_a_closed_source_is_a_problem(cx):
    east, west = linked(cx, throttle="128KiB")
    wait_until_equal(east, west, topic := east.topic())
    fill(east, topic, 50)
    commands.run(east, "topic", "set", topic, f"{READ_ONLY}=true")
    west.link("promote", topic, "--no-wait")
    row = shows_trouble(west, topic, "SOURCE_CLOSED", "link resume")
    assert row["phase"] == "PROMOTING" and "has waited for" in row["detail"], row
    west.link("resume", topic)
    commands.run(east, "topic", "set", topic, "--unset", READ_ONLY)
    west.wait_for_state(topic, "COPYING")
    east.write(topic, "accepted")


@case(**OWN)
def a_closed_source_acknowledges_the_retry_of_a_stored_batch(cx):
    topic = cx.topic()

    def send(sequence):
        batch = wire.batch([b"once"], producer_id=7, producer_epoch=0, base_sequence=sequence, timestamp_ms=int(time.time() * 1000))
        with wire.Connection(cx.port) as connection:
            return wire.produce_error(connection.request(wire.PRODUCE, 3, wire.produce_body(topic, 0, batch)))

    writer = transactions.RawProducer(cx, topic)
    equal([send(0), *writer.produce(0, version=12)], [(0, 0), 0])
    commands.run(cx, "topic", "set", topic, f"{READ_ONLY}=true")
    equal([send(0), send(1)[0], *writer.produce(0, 1, version=12)], [(0, 0), POLICY_VIOLATION, 0, POLICY_VIOLATION])
    equal(transactions.read(cx, topic, isolation="read_uncommitted"), [b"once", b"0"])


@breadth
@case(**OWN)
def pending_offsets_leave_the_source_open(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(), "first", "second")
    commit(east, "billing", topic, 1)
    wait_until_equal(east, west, topic)
    writer = transactions.producer(east, transaction_timeout_ms=600_000)
    writer.begin_transaction()
    writer.send_offsets_to_transaction([TopicPartition(topic, 0, 2)], east.consumer("billing").consumer_group_metadata(), 60)
    west.link("promote", topic, "--no-wait")
    wait_for_obstacle(west, "the source stays open: group `billing` has offsets in an open transaction")
    east.write(topic, "third")
    writer.commit_transaction(60)
    west.wait_for_state(topic, "PROMOTED")
    equal(committed(west, "billing", topic)[0], 2)


@breadth
@case(**OWN)
def the_wait_for_a_throttle_is_no_silence_of_the_source(cx):
    east = Site(cx, "east").start()
    fill(east, topic := east.topic(), 1)
    west = Site(cx, "west").link_to(east, throttle="1KiB").start()

    def after_long_silence():
        return next((row for row in west.status()["topics"] if (row["silence_seconds"] or 0) > 20), None)

    row = eventually(after_long_silence, "the link waits after its first batch", 90)
    equal((row["name"], row["state"]), (topic, "COPYING"))


@case(**OWN)
def a_promotion_names_the_groups_that_go_on_at_the_source(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(), "first", "second")
    members = []
    for group, offset in ("behind", 1), ("done", 2), ("stopped", 1):
        commit(east, group, topic, offset)
    for group in "behind", "done":
        members.append(member := east.consumer(group))
        member.subscribe([topic])
        eventually(lambda member=member: member.poll(0.1) is None and member.assignment(), f"group {group} has a member", 60)
    wait_until_equal(east, west, topic)
    said = " ".join(west.link("promote", topic).error.split())
    equal([f"`{group}` has members and unread" in said for group in ("behind", "done", "stopped")], [True, False, False], said)
