"""Transactions on one node, as clients and operators see them."""

import time

from confluent_kafka import KafkaError, KafkaException, TopicPartition
from harness import commands, http
from harness.context import equal, eventually
from harness.records import consume, produce_all
from harness.registry import breadth, case
from harness.transactions import RawProducer, begin, producer, read, shows, stable_offset

TOOL = "org.apache.kafka.tools.TransactionsCommand"
UNVERIFIED = {"transaction.partition.verification.enable": "false"}
TRANSACTION_ABORTABLE = 120


@case()
def consumers_get_only_committed_records(cx):
    topic = cx.topic()
    first, second = producer(cx), producer(cx)
    waiting = cx.consumer(fetch_wait_max_ms=50_000)
    waiting.assign([TopicPartition(topic, 0, 0)])
    begin(first, topic, b"aborted", b"aborted too")
    begin(second, topic, b"committed")
    second.commit_transaction(30)
    produce_all(cx.producer(), topic, [(None, b"plain")])
    everything = [b"aborted", b"aborted too", b"committed", b"plain"]
    equal((read(cx, topic), stable_offset(cx, topic)), ([], 0), "behind an open transaction")
    equal(commands.run(cx, "consume", topic, "--exit").out, "")
    first.abort_transaction(30)
    equal([message.value() for message in consume(waiting, None, 2, timeout_s=30)], everything[2:], "the marker wakes a fetch")
    equal(read(cx, topic, offset=1), everything[2:], "from the middle of an aborted transaction")
    equal(read(cx, topic, isolation="read_uncommitted"), everything)
    equal(stable_offset(cx, topic), 6)
    for flags, values in [(["--exit"], everything[2:]), (["--last", 3], everything[2:]), (["--exit", "--uncommitted"], everything)]:
        equal(commands.run(cx, "consume", topic, *flags).out.encode().splitlines(), values, flags)


@case()
def a_new_producer_fences_a_zombie(cx):
    topic, name = cx.topic(), cx.name()
    zombie = producer(cx, name)
    begin(zombie, topic, b"zombie")
    successor = producer(cx, name)
    begin(successor, topic, b"successor")
    equal(commit_error(zombie), KafkaError._FENCED)
    successor.commit_transaction(30)
    shows(cx, topic, [b"successor"])


@case()
def a_transaction_is_aborted_after_its_timeout(cx):
    topic = cx.topic()
    slow = producer(cx, transaction_timeout_ms=3000)
    begin(slow, topic, b"too slow")
    produce_all(cx.producer(), topic, [(None, b"plain")])
    shows(cx, topic, [b"plain"])
    equal(commit_error(slow), KafkaError._FENCED)


@case(fresh=True)
def records_and_offsets_end_together_after_a_crash(cx):
    topic, group = cx.topic(), cx.name("group")
    writer, member = producer(cx), cx.consumer(group)

    def committed(isolation):
        return cx.consumer(group, isolation_level=isolation).committed([TopicPartition(topic, 0)], 30)[0].offset

    for offset, end in [(1, writer.commit_transaction), (2, writer.abort_transaction), (3, None)]:
        begin(writer, topic, b"%d" % offset)
        writer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)], member.consumer_group_metadata(), 30)
        if end:
            end(30)
    cx.broker.kill()
    cx.broker.start()
    equal((read(cx, topic), committed("read_uncommitted")), ([b"1"], 1))
    writer.commit_transaction(60)
    equal(committed("read_committed"), 3)
    shows(cx, topic, [b"1", b"3"])


@case()
def version_1_batches_are_verified(cx):
    topic = cx.topic()
    raw = RawProducer(cx, topic)
    equal(raw.produce(0, named=False), [KafkaError.TRANSACTIONAL_ID_AUTHORIZATION_FAILED])
    equal(raw.produce(0, version=10) + raw.produce(0), [KafkaError.INVALID_TXN_STATE, TRANSACTION_ABORTABLE], "not added")
    equal(raw.add_partition(), 0)
    equal(raw.produce(0, epoch=raw.epoch - 1), [KafkaError.INVALID_PRODUCER_EPOCH])
    equal(raw.produce(0, 1, 2, 1), [0] * 4, "pipelined, with a retry")
    equal(raw.end(commit=True), 0)
    shows(cx, topic, [b"0", b"1", b"2"])
    eventually(lambda: raw.produce(3) == [TRANSACTION_ABORTABLE], "a late batch is refused")
    equal(len(read(cx, topic, isolation="read_uncommitted")), 3)


@case()
def version_2_fences_late_batches_and_markers(cx):
    topic = cx.topic()
    raw = RawProducer(cx, topic)
    equal(raw.produce(1, 0, 1, version=12), [KafkaError.OUT_OF_ORDER_SEQUENCE_NUMBER, 0, 0])
    equal(raw.end(commit=False, version=5), 0)
    raw.epoch += 1
    eventually(lambda: raw.produce(0, version=12) == [0], "the next transaction begins")
    equal(raw.produce(2, version=12, epoch=raw.epoch - 1), [KafkaError.INVALID_PRODUCER_EPOCH])
    equal(raw.abort_marker(raw.epoch, 100, 2), KafkaError.INVALID_PRODUCER_EPOCH, "the marker of the previous transaction")
    equal(raw.abort_marker(raw.epoch + 1, -1, 2), KafkaError.TRANSACTION_COORDINATOR_FENCED)
    equal(raw.end(commit=True, version=5), 0)
    shows(cx, topic, [b"0"])
    equal(raw.abort_marker(raw.epoch + 1, 100, 2), 0, "a marker without an open transaction")
    equal(read(cx, topic), [b"0"])
    raw.topic = cx.name()
    equal(raw.abort_marker(raw.epoch + 1, 100, 2), KafkaError.UNKNOWN_TOPIC_OR_PART)


@breadth
@case(UNVERIFIED, fresh=True, timeout_s=240)
def an_operator_finds_and_aborts_a_hanging_transaction(cx):
    topic, other = cx.topic(), cx.topic()
    raw, began = RawProducer(cx, topic), time.time()
    equal(raw.produce(0), [0], "without verification")
    produce_all(cx.producer(), topic, [(None, b"held back")])
    ongoing = producer(cx, "ongoing", transaction_timeout_ms=300_000)
    begin(ongoing, other, b"open")

    def tool(*arguments):
        header, *rows = (line.split() for line in cx.java_tool(TOOL, "--bootstrap-server", cx.bootstrap, *arguments).splitlines() or [""])
        return [dict(zip(header, row, strict=False)) for row in rows]

    equal({row["TransactionalId"]: row["TransactionState"] for row in tool("list")}, {raw.name: "Empty", "ongoing": "Ongoing"})
    equal(tool("describe", "--transactional-id", "ongoing")[0]["TopicPartitions"], f"{other}-0")
    hanging = tool("find-hanging", "--broker-id", 1, "--max-transaction-timeout", 0)
    equal([(row["Topic"], row["ProducerId"], row["StartOffset"]) for row in hanging], [(topic, str(raw.id), "0")])
    ongoing.commit_transaction(30)
    if cx.against == "chronik":
        eventually(lambda: f"consumers of {topic}-0" in status(cx), lambda: status(cx))
        assert "OPEN_TRANSACTIONS" in http.get(cx.broker, "/api/v1/cluster").text
        assert 10 <= http.scrape(cx.broker)("chronik_open_transaction_age_seconds") <= time.time() - began
    equal(read(cx, topic), [])
    tool("abort", "--topic", topic, "--partition", 0, "--start-offset", 0)
    equal(read(cx, topic), [b"held back"])
    if cx.against == "chronik":
        assert topic not in status(cx)
        equal(http.scrape(cx.broker)("chronik_open_transaction_age_seconds"), 0)


@case(fresh=True, only_chronik=True)
def a_lost_index_of_aborted_transactions_is_rebuilt(cx):
    topic = cx.topic(configs={"chronik.sync": "interval"})
    raw = RawProducer(cx, topic)
    equal(raw.add_partition(), 0)
    # One more than a file of the index holds. The coordinator sees a single transaction.
    for sequence in range(2049):
        equal((raw.produce(sequence), raw.abort_marker(raw.epoch, 0, 0)), ([0], 0))
    produce_all(cx.producer(), topic, [(None, b"plain")])
    equal(cx.broker.stop(), 0)
    (path,) = cx.broker.data_dir.rglob("*.aborted")
    path.unlink()
    cx.broker.start()
    equal(read(cx, topic), [b"plain"])
    equal(cx.broker.stop(), 0)
    assert path.exists()


def status(cx):
    return " ".join(commands.run(cx, "cluster", "status").out.split())


def commit_error(writer):
    try:
        writer.commit_transaction(30)
    except KafkaException as error:
        return error.args[0].code()
    return None
