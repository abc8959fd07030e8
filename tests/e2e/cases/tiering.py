"""Tiered storage on one node."""

import json
import os
import random
import shutil
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import KafkaError, KafkaException
from harness import acls, commands, disk, http, share, transactions
from harness.applications import SOURCES, Application
from harness.context import equal, eventually
from harness.messages import values_of
from harness.registry import breadth, case
from harness.security import Security
from harness.store import S3, Directory
from harness.tiering import (
    CONFIGS,
    EARLIEST,
    EARLIEST_LOCAL,
    FIRST_MS,
    LATEST,
    LATEST_TIERED,
    NEWEST,
    OUT_OF_RANGE,
    PENDING_UPLOAD,
    SEGMENT,
    SETTINGS,
    STORAGE_ERROR,
    TieredTopic,
    metric,
    object_with,
    problem,
    seal,
    single_node,
    value,
)

INTERNAL = {"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1"}
tiering_case = case(SETTINGS | INTERNAL, fresh=True, only_chronik=True, timeout_s=240)


def refused(action, says):
    try:
        action()
    except KafkaException as error:
        assert error.args[0].code() == KafkaError.INVALID_CONFIG and says in str(error), error
    else:
        raise AssertionError(f"not refused: {says}")


def in_directory(cx, configs=None):
    store = Directory(cx)
    return single_node(cx, store), store, TieredTopic(cx, store, configs)


@tiering_case
def reads_lookups_and_retention(cx):
    node, store, topic = in_directory(cx)
    equal([topic.offset(kind) for kind in (LATEST_TIERED, PENDING_UPLOAD)], [-1, 0])
    topic.fill(800)
    local = topic.offset(EARLIEST_LOCAL)
    kinds = (EARLIEST, LATEST_TIERED, PENDING_UPLOAD, NEWEST, LATEST)
    equal([topic.offset(kind) for kind in kinds], [0, local - 1, local, 799, 800])
    for offset in (0, 1, 333, local - 1, local, 799):
        equal(topic.lookup(FIRST_MS + offset), (0, FIRST_MS + offset, offset, 0))
    equal(topic.offset(FIRST_MS + 800), -1)
    topic.check()

    topic.delete_before(255)
    equal(node.stop(), 0)
    node.start()
    equal([topic.offset(EARLIEST), topic.offset(FIRST_MS), topic.fetch(254)[0]], [255, 255, OUT_OF_RANGE])
    topic.check(255)
    # The active segment follows when its records are too old for the disk.
    topic.alter({"retention.bytes": "3000000", "local.retention.ms": "1000"})
    topic.until(EARLIEST_LOCAL, lambda offset: offset == 800)
    topic.until(EARLIEST, lambda offset: 500 - SEGMENT < offset <= 501)
    equal(topic.offset(NEWEST), 799)
    topic.check(topic.offset(EARLIEST))
    topic.until_no_garbage()

    partition = topic.keys()[0].rsplit("/", 2)[0]
    kept = [f"{partition}/{800:020}-{topic.lookup(LATEST)[3]}-{1:016x}/index", f"{partition}/notes/index"]
    orphan = f"{partition}/{700:020}-0-{1:016x}/00000.part#1"
    for key in kept:
        store.write(key, b"may still be committed, or is not ours")
    staged = cx.directory / "orphan"
    staged.mkdir()
    (staged / "00000.part#1").write_bytes(b"half of a part")
    staged.rename((store.path / orphan).parent)
    topic.alter({"retention.ms": "1000"})
    eventually(lambda: topic.keys() == kept, lambda: f"only {kept} are left of {topic.keys()}")
    equal(topic.offset(EARLIEST), 800)
    topic.delete()
    root = store.path / partition.rsplit("/", 2)[0]
    eventually(lambda: [name[:5] for name in sorted(os.listdir(root))] == ["node-", "owner"], "the topic leaves no directory behind")


@tiering_case
def aborted_records_are_skipped(cx):
    node, _, topic = in_directory(cx)
    writer, committed = transactions.producer(cx, batch_num_messages=10), []
    for number, commits in enumerate([False, True, False, True]):
        values = [value(150 * number + index) for index in range(150)]
        transactions.begin(writer, topic.name, *values)
        if number == 0:
            topic.seal()
            eventually(lambda: metric(node, "upload_lag_seconds") > 0.3, "an open transaction holds back the upload")
            equal(topic.offset(LATEST_TIERED), -1)
        (writer.commit_transaction if commits else writer.abort_transaction)(30)
        committed += values if commits else []
    topic.end = 604
    eventually(lambda: transactions.stable_offset(cx, topic.name) == topic.end, "the last marker is written")
    topic.seal()
    topic.until_tiered()
    member = share.Member(share.Group(cx, topic.name, auto_offset_reset="earliest", isolation_level="read_committed"))
    delivered, markers = set(), {150, 301, 452, 603}
    eventually(lambda: delivered.update(member.fetch(wait_ms=500)) or 602 in delivered, "the group gets the last record")
    equal(delivered - markers, {*range(151, 301), *range(453, 603)})
    assert transactions.read(cx, topic.name) == committed
    assert transactions.read(cx, topic.name, offset=420) == committed[150:]
    equal(len(transactions.read(cx, topic.name, isolation="read_uncommitted")), 600)


@tiering_case
def damaged_records_are_mended_from_the_store(cx):
    """The earlier local records stay, because the store may have lost them."""
    node, store, topic = in_directory(cx, {"local.retention.bytes": "-2"})
    topic.write(3 * SEGMENT)
    topic.until(LATEST_TIERED, lambda offset: offset > SEGMENT)
    node.stop()
    store.delete(object_with(store, 0))
    segment = sorted((node.data_dir / "topics" / topic.id / "0").glob("*.log"))[1]
    intact = segment.read_bytes()
    segment.write_bytes(intact.replace(value(SEGMENT), bytes(len(value(SEGMENT)))))
    repair = ["repair", "-d", node.data_dir, "--accept-data-loss"]
    assert "object store may have" in commands.run(cx, *repair, bootstrap=False, code=commands.REFUSED).error
    node.start()
    topic.until_readable(SEGMENT)
    equal(topic.offset(EARLIEST_LOCAL), 0)
    assert segment.read_bytes() == intact
    topic.check()

    node.stop()
    first = segment.with_name(f"{0:020}.log")
    first.write_bytes(first.read_bytes().replace(value(0), bytes(len(value(0)))))
    commands.run(cx, *repair, bootstrap=False, code=commands.REFUSED)
    node.start()
    eventually(lambda: "no other replica has them" in node.log_tail(1000), "the node finds that the store lacks them", timeout_s=60)
    node.stop()
    commands.run(cx, *repair, bootstrap=False)


@tiering_case
def a_repair_keeps_the_commit_of_tiered_records(cx):
    """A replica that starts from the store has their transaction open, and would wait for its marker."""
    node, _, topic = in_directory(cx)
    writer = transactions.producer(cx)
    transactions.begin(writer, topic.name, b"committed")
    topic.seal()
    # The marker begins the next segment.
    topic.alter({"segment.ms": "1"})
    writer.commit_transaction(30)
    eventually(lambda: topic.seal() or topic.offset(EARLIEST_LOCAL) == 1, "only the marker is local")
    topic.alter({"segment.ms": str(1 << 40)})
    transactions.begin(writer, topic.name, b"aborted")
    writer.abort_transaction(30)
    eventually(lambda: transactions.stable_offset(cx, topic.name) == 4, "the last marker is written")
    node.stop()
    segment = node.data_dir / "topics" / topic.id / "0" / f"{1:020}.log"
    stored = bytearray(segment.read_bytes())
    stored[70] ^= 1
    segment.write_bytes(stored)
    assert "a transaction" not in commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", "--force", bootstrap=False).error
    node.start()
    _, batches = topic.fetch(1)
    # The attributes of a control batch, and the key of a commit marker.
    equal((batches[22], batches[66:70]), (0x30, b"\0\0\0\1"))
    equal(transactions.read(cx, topic.name), [b"committed"])


@tiering_case
def a_second_repair_keeps_the_abort_of_tiered_records(cx):
    """The first repair rebuilds the index of aborts from the local records."""
    node, _, topic = in_directory(cx)
    writer = transactions.producer(cx)
    transactions.begin(writer, topic.name, b"aborted")
    topic.seal()
    topic.alter({"segment.ms": "1"})
    writer.abort_transaction(30)
    eventually(lambda: topic.seal() or topic.offset(EARLIEST_LOCAL) == 1, "only the marker is local")
    topic.alter({"segment.ms": str(1 << 40)})
    commands.run(cx, "produce", topic.name, stdin="plain\n")
    segment = node.data_dir / "topics" / topic.id / "0" / f"{1:020}.log"
    for _ in range(2):
        node.stop()
        stored = bytearray(segment.read_bytes())
        stored[70] ^= 1
        segment.write_bytes(stored)
        commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", "--force", bootstrap=False)
        node.start()
        equal(transactions.read(cx, topic.name), [b"plain"])
        _, batches = topic.fetch(1)
        equal((batches[22], batches[66:70]), (0x30, b"\0\0\0\0"))


@tiering_case
def a_dry_run_estimates_the_requests_of_the_store(cx):
    node = single_node(cx, store := S3(cx))
    topic = TieredTopic(cx, store, {"remote.storage.enable": "false", "segment.bytes": str(6 << 20)})
    topic.write(5000)
    dry_run = ("topic", "set", topic.name, "remote.storage.enable=true", "--dry-run")
    [estimate] = commands.document(cx, *dry_run)

    def counted(name, kind):
        return http.scrape(node)(f"chronik_store_{name}_total", type=kind)

    def requests():
        """Leaves out the collector and the heartbeat, which read the owner before each listing and each round."""
        sent = [(method, path) for method, path in store.requests if not path.endswith("/deletions-held")]
        own = [method for method, path in sent if "/node-" not in path and "list-type" not in path]
        periodic = sum("list-type" in path or (method == "GET" and "/node-" in path) for method, path in sent)
        return own.count("PUT"), own.count("GET") - periodic

    equal(counted("bytes", "put"), 0)
    topic.alter({"remote.storage.enable": "true"})
    topic.until_tiered()
    puts, gets = requests()
    topic.check()
    measured = {"upload_bytes": counted("bytes", "put"), "upload_puts": puts, "upload_gets": gets, "read_gets": requests()[1] - gets}

    def is_counted(kind):
        return counted("requests", kind) == sum(method == kind.upper() and "list-type" not in path for method, path in store.requests)

    eventually(lambda: is_counted("put") and is_counted("get"), "the metrics count the requests that the store has got")
    assert all(0.7 < estimate[key] / measured[key] < 1.3 for key in measured), (estimate, measured)
    equal(commands.document(cx, *dry_run)[0]["upload_bytes"], None)


@tiering_case
def tiering_is_switched_on_and_off(cx):
    _, store, topic = in_directory(cx, {"remote.storage.enable": "false"})
    refused(lambda: TieredTopic(cx, store, {"cleanup.policy": "compact"}), "compacted")
    topic.write(400)
    topic.delete_before(5)
    topic.alter(CONFIGS)
    topic.until_tiered()
    topic.check(5)
    refused(lambda: topic.alter({"remote.storage.enable": "false"}), "remote.log.delete.on.disable")
    topic.alter({"remote.log.copy.disable": "true", "local.retention.bytes": "-2"})
    local = topic.offset(EARLIEST_LOCAL)
    topic.write(300)
    topic.check(5)
    equal(topic.offset(PENDING_UPLOAD), local)
    topic.alter({"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
    topic.until_gone()
    equal([topic.offset(kind) for kind in (EARLIEST, LATEST_TIERED, PENDING_UPLOAD)], [local, -1, -1])
    topic.alter(CONFIGS | {"remote.log.copy.disable": "false"})
    topic.until_tiered()
    topic.check(local)


@tiering_case
def broker_configs_apply(cx):
    node, _, topic = in_directory(cx, {"local.retention.bytes": None})
    rate = "remote.log.manager.copy.max.bytes.per.second"
    topic.alter({rate: "1", "log.local.retention.bytes": "1"}, node)
    topic.write(250)
    eventually(lambda: metric(node, "upload_lag_seconds") > 0.5, "the upload is throttled")
    equal([topic.offset(LATEST_TIERED), topic.offset(EARLIEST_LOCAL)], [-1, 0])
    topic.alter({rate: "100000000"}, node)
    topic.until_tiered()
    topic.alter({"log.local.retention.ms": "1"}, node)
    topic.until(EARLIEST_LOCAL, lambda offset: offset == topic.end)


@tiering_case
def the_store_replaces_a_lost_segment(cx):
    node, _, topic = in_directory(cx, {"local.retention.bytes": "-2"})
    topic.write(400)
    topic.until(LATEST_TIERED, lambda offset: offset > 0)
    directory = disk.directory(node, topic.name, disk.topic_id(cx, topic.name), 0)
    node.stop()
    intact = (first := min(directory.glob("*.log"))).read_bytes()
    first.unlink()
    node.start()
    eventually(lambda: first.exists() and first.read_bytes() == intact, "the node has copied the segment back")
    topic.check()
    equal(topic.offset(EARLIEST_LOCAL), 0)


@tiering_case
def damage_and_wrong_stores(cx):
    node, store, topic = in_directory(cx)
    topic.fill(300)
    for name in ("index", ".part"):
        key = min(filter(lambda key, name=name: key.endswith(name), topic.keys()))
        whole = store.read(key)
        # In a part this is the base offset, which the checksum of a batch does not cover.
        store.write(key, whole[:7] + b"\x55" + whole[8:])
        eventually(lambda key=key: topic.fetch(0)[0] == STORAGE_ERROR and key in problem(node, "TIER_FAILING"), key)
        store.write(key, whole)

    # A second cluster on the same prefix.
    neighbour = cx.new_broker("neighbour")
    store.attach(neighbour)
    neighbour.start()
    flags = [f"--config={name}={text}" for name, text in (CONFIGS | {"local.retention.bytes": "0"}).items()]
    commands.run(cx, "topic", "create", topic.name, *flags, bootstrap=neighbour.bootstrap)
    commands.run(cx, "produce", topic.name, stdin="other\n", bootstrap=neighbour.bootstrap)
    seal(cx, neighbour)
    eventually(lambda: metric(neighbour, "segments") == 1, "the neighbour uploads")
    commands.run(cx, "topic", "delete", topic.name, "--yes", bootstrap=neighbour.bootstrap)
    # Each cluster has an owner and a heartbeat.
    eventually(lambda: len(store.keys()) == len(topic.keys()) + 4, "the neighbour deletes its segment")
    neighbour.stop()

    other, local = store.path.with_name("other"), topic.offset(EARLIEST_LOCAL)
    other.mkdir()
    for table, says in (({}, "has no object store"), ({"url": f"file://{other}"}, "not the store")):
        node.stop()
        node.tables["tier"] = table
        node.prepare()
        node.start()
        topic.write(150)
        eventually(lambda says=says: says in problem(node, "TIER_FAILING"), says)
        equal([topic.fetch(0)[0], topic.offset(EARLIEST), topic.offset(EARLIEST_LOCAL)], [STORAGE_ERROR, 0, local])
    equal(os.listdir(other), [])
    # A copy is the same store.
    shutil.copytree(store.path / "tiered", other / "copy")
    (other / "copy").rename(other / "tiered")
    topic.until_tiered()
    topic.check()


@case(acls.SETTINGS, fresh=True, only_chronik=True)
def the_state_of_the_store_needs_describe_on_the_cluster(cx):
    node, store = cx.use(cx.new_broker("node")), Directory(cx)
    store.attach(node)
    security = Security(cx).attach(node, acl={"enabled": True})
    node.start()
    topic, admin = TieredTopic(cx, store), acls.Administrator([node], security)
    security.add_user("reader")
    reader = acls.User("User:reader", [security.log_in("reader", acls.MECHANISMS[0], node)])
    request = {"ReplicaId": -2, "Topics": [{"Name": topic.name, "Partitions": [{"Timestamp": LATEST}]}]}
    read, tier_status_tag = acls.Right(acls.READ, acls.TOPIC, topic.name), "10003"
    for rights, count in [([read], 0), ([read, acls.Right(acls.DESCRIBE)], 1)]:
        admin.give(reader, *rights)
        equal(len(values_of(reader.do("ListOffsets", request), tier_status_tag)), count, rights)


@breadth
@tiering_case
def s3_fails_and_the_node_is_killed(cx):
    store = S3(cx)
    node, topic = single_node(cx, store), TieredTopic(cx, store)

    def kill_during(start, **conditions):
        hanging = store.fail("slow", delay_s=200, **conditions)
        start()
        eventually(lambda: hanging.hits, f"a request hangs: {conditions}")
        topic.write(1)
        topic.until_readable(topic.end - 1)
        node.kill()
        store.heal()
        node.start()

    kill_during(lambda: topic.write(400), methods=("PUT",), path="index", after=1)
    topic.until_tiered()
    topic.until_no_garbage()

    local = topic.offset(EARLIEST_LOCAL)
    store.fail("forbidden")
    topic.write(250)
    eventually(lambda: "behind" in (title := problem(node, "TIER_FAILING")) and "AccessDenied" in title, "status tells")
    assert "TIER_FAILING" in json.dumps(http.document(node, "/api/v1/cluster")[1])
    assert metric(node, "upload_lag_bytes") > 0 and metric(node, "failing_partitions") == 1
    equal([topic.fetch(0)[0], topic.lookup(FIRST_MS)[0]], [STORAGE_ERROR] * 2)
    equal([topic.offset(EARLIEST_LOCAL), topic.offset(FIRST_MS + local)], [local] * 2)
    topic.until_readable(local)
    faults = [store.fail(kind, methods=("PUT",), times=1) for kind in ("full", "away", "cut", "lose")]
    faults.append(store.fail("cut", methods=("GET",), path=".part", times=1))
    del store.faults[0]
    topic.until_tiered()
    topic.until_readable(0)
    equal([fault.hits for fault in faults], [1] * 5)
    eventually(lambda: not problem(node, "TIER_FAILING") and metric(node, "upload_lag_bytes") == 0, "all is well again")

    # With an empty cache.
    node.kill()
    node.start()
    with ThreadPoolExecutor() as pool:
        reading = []
        kill_during(lambda: reading.append(pool.submit(topic.check)), methods=("GET",), path=".part", after=2)
        reading[0].result()
    kill_during(lambda: topic.delete_before(350), methods=("POST", "DELETE"), after=1)
    topic.until_no_garbage()
    topic.check(350)
    topic.delete()
    node.kill()
    node.start()
    topic.until_gone()


@breadth
@tiering_case
def readers_outnumber_the_cache(cx):
    node, _, topic = in_directory(cx, {"segment.bytes": str(16 << 20), "local.retention.bytes": "0"})
    topic.write(6000)
    topic.until(LATEST_TIERED, lambda offset: offset > 0)
    node.kill()
    node.start()
    topic.until(EARLIEST_LOCAL, lambda offset: offset == topic.end)
    topic.until_no_garbage()
    with ThreadPoolExecutor(60) as pool:
        list(pool.map(topic.until_readable, random.Random(0).sample(range(topic.end), 240)))
    assert 0 < metric(node, "cache_bytes") <= 24 << 20
    topic.check()


@breadth
@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=900)
def java_clients_read_every_byte(cx):
    """`E2E_TIER_MB` sets the size, of which nine tenths are only in the store."""
    megabytes = int(os.environ.get("E2E_TIER_MB", "30"))
    segment_bytes = max(1 << 20, megabytes * 10_000)
    sizes = {"segment.bytes": str(segment_bytes), "local.retention.bytes": str(megabytes * 100_000 - 2 * segment_bytes)}
    _, _, topic = in_directory(cx, sizes)
    arguments = topic.name, str(megabytes * 100)
    java = Application(cx, "java", SOURCES / "TieredRecords.java", {"bootstrap.servers": cx.bootstrap}, *arguments)
    java.wait_for("written")
    topic.seal()
    java.wait_for("all records are equal")


@tiering_case
def a_lost_segment_is_reported_without_a_reader(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), TieredTopic(cx, store)
    topic.fill(150)
    segment = (store.path / min(topic.keys())).parent
    away = segment.rename(cx.directory / "away")
    eventually(lambda: segment.name in problem(node, "TIER_FAILING"), "the status names the segment", timeout_s=60)
    away.rename(segment)
    eventually(lambda: not problem(node, "TIER_FAILING"), "the segment is back", timeout_s=60)
    node.stop()
    assert "not examined: the object store" in commands.run(cx, "repair", "-d", node.data_dir, bootstrap=False).out


@tiering_case
def a_failure_ends_when_its_records_are_deleted(cx):
    node = single_node(cx, store := S3(cx))
    topic = TieredTopic(cx, store)
    store.fail("forbidden", methods=("PUT",), path=".part")
    topic.write(150)
    eventually(lambda: problem(node, "TIER_FAILING"), "the upload fails")
    topic.delete_before(150)
    eventually(lambda: not problem(node, "TIER_FAILING"), "the failure ends", timeout_s=60)
    store.heal()
    topic.fill(300)
    store.fail("forbidden", methods=("GET",), path=".part")
    eventually(lambda: topic.fetch(150)[0] == STORAGE_ERROR and problem(node, "TIER_FAILING"), "the read fails")
    topic.delete_before(450)
    eventually(lambda: not problem(node, "TIER_FAILING"), "the failure of the read ends", timeout_s=60)
