"""The store loses or damages objects whose records are still on a disk."""

import shutil

from harness import commands, released, transactions
from harness.context import equal, eventually
from harness.disks import sizes
from harness.members import ElasticCluster
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.status import problems
from harness.store import BUCKET, PREFIX, S3, Directory, refusing
from harness.tiering import (
    EARLIEST_LOCAL,
    LATEST_TIERED,
    SEGMENT,
    SETTINGS,
    STORAGE_ERROR,
    TieredTopic,
    object_with,
    problem,
    single_node,
    value,
)

KEEPS_ALL, KEEPS_NOTHING = {"local.retention.bytes": "-2"}, {"local.retention.bytes": "1"}
# The node lists the store only at its start.
RARE_LISTINGS = {"log.retention.check.interval.ms": "600000"}
node_case = case(RARE_LISTINGS, fresh=True, only_chronik=True, timeout_s=400)
cluster_case = case(SETTINGS, nodes=3, only_chronik=True, timeout_s=400)


def uploaded(cx, store, segments, replicas=None):
    topic = TieredTopic(cx, store, KEEPS_ALL, replicas)
    topic.write((segments + 1) * SEGMENT)
    topic.until(LATEST_TIERED, lambda offset: offset >= topic.end - SEGMENT - 1)
    return topic


def only_in_a_directory(cx):
    """Returns a store with three segments, and a node that has deleted them."""
    store = Directory(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 3)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    return store, node


def index_of(part):
    return part.rsplit("/", 1)[0] + "/index"


def notes(store):
    return [key for key in store.keys("tiered/") if "/lost/" in key]


def parts_with(topic, offset):
    keys = topic.keys()
    return [key for key in keys if key.endswith(".part") and value(offset) in topic.store.read(key)]


def overwrite(store, key):
    intact = store.read(key)
    store.write(key, intact[:20] + b"bad sector" + intact[30:])


def expire(topic):
    topic.alter(KEEPS_NOTHING)
    # A node that has failed to upload a segment pauses for up to four minutes.
    topic.until(EARLIEST_LOCAL, lambda offset: offset >= topic.end - SEGMENT, timeout_s=260)
    topic.check()


@node_case
def a_node_uploads_again_what_its_directory_has_lost(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 6)
    parts = [object_with(store, number * 100 + 50) for number in range(6)]
    equal(len(set(parts)), 6)
    store.delete(parts[0])
    overwrite(store, parts[1])
    store.write(parts[2], store.read(parts[2])[:1000])
    store.delete(index_of(parts[3]))
    overwrite(store, index_of(parts[4]))
    shutil.rmtree((store.path / parts[5]).parent)
    expire(topic)
    eventually(lambda: not problem(node, "TIER_FAILING"), "nothing fails")
    equal(node.log_tail(1000).count("has uploaded them again"), 6)


@node_case
def a_node_keeps_the_last_copy_while_its_bucket_refuses_it(cx):
    store = S3(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 3)
    store.delete(part := object_with(store, 150))
    store.fail("forbidden", methods=("PUT",), path=".part")
    topic.alter(KEEPS_NOTHING)
    for _ in range(2):
        eventually(lambda: part in problem(node, "TIER_FAILING"), "the status names the object", timeout_s=60)
        assert "may have the last copy" in problem(node, "TIER_FAILING")
        topic.until(EARLIEST_LOCAL, lambda offset: offset > 0)
        assert topic.offset(EARLIEST_LOCAL) <= 150
        topic.check()
        node.stop(), node.start()
    store.heal()
    expire(topic)
    eventually(lambda: not problem(node, "TIER_FAILING"), "nothing fails")


@node_case
def a_node_uploads_again_a_part_that_another_program_has_overwritten(cx):
    store = S3(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 3)
    part = object_with(store, 150)

    def modified(key):
        return store.client.head_object(Bucket=BUCKET, Key=f"{PREFIX}/{key}")["LastModified"]

    eventually(lambda: overwrite(store, part) or modified(part) > modified(index_of(part)), "the store's clock has advanced")
    expire(topic)
    equal(node.log_tail(1000).count("has uploaded them again"), 1)


@cluster_case
def nodes_with_stores_of_their_own_say_so(cx):
    cluster, store = ElasticCluster(cx), Directory(cx)
    store.attach(*cluster.nodes)
    own = cx.directory.resolve() / "own"
    own.mkdir()
    cluster.nodes[2].tables["tier"] = {**cluster.nodes[2].tables["tier"], "url": f"file://{own}"}
    cluster.start()
    topic = uploaded(cx, store, 2, [1, 2, 3])
    (owner,) = (key for key in store.keys("tiered/") if key.endswith("/owner"))
    (own / owner).parent.mkdir(parents=True, exist_ok=True)
    (own / owner).write_bytes(store.read(owner))
    topic.alter(KEEPS_NOTHING)
    eventually(lambda: "do not share it" in problem(cluster.nodes[0], "TIER_FAILING"), "the status names the cause", timeout_s=90)
    assert "may have the last copy" in problem(cluster.nodes[0], "TIER_FAILING")
    equal(list(own.rglob("*.part")), [])


@cluster_case
def a_node_that_is_left_on_a_copy_of_the_store_is_reported(cx):
    store, copy = Directory(cx), cx.directory.resolve() / "copy"
    cluster, topic = replicated(cx, store, 1, [3])
    forgotten = cluster.nodes[2]
    cluster.stop()
    shutil.copytree(store.path, copy)
    forgotten.tables["tier"] = {**forgotten.tables["tier"], "url": f"file://{copy}"}
    cluster.start()
    topic.write(2 * SEGMENT)
    eventually(lambda: "segment of node 3" in problem(cluster.nodes[0], "TIER_STORES_DIFFER"), "the status names the node", timeout_s=90)
    forgotten.stop()
    for path in copy.rglob("*"):
        if path.is_file() and not (store.path / path.relative_to(copy)).exists():
            store.write(str(path.relative_to(copy)), path.read_bytes())
    store.attach(forgotten)
    forgotten.start()
    eventually(lambda: not problem(cluster.nodes[0], "TIER_STORES_DIFFER"), "the advice ends the problem", timeout_s=90)
    expire(topic)


@node_case
def the_status_names_the_end_of_all_missing_segments(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 4)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    lost = [(store.path / object_with(store, offset)).parent for offset in (50, 150, 250)]
    node.stop()
    for directory in lost:
        shutil.rmtree(directory)
    kept = min(int(path.name.split("-")[0]) for path in lost[0].parent.iterdir())
    node.start()
    eventually(lambda: f"before offset {kept} " in problem(node, "TIER_FAILING"), "the advice covers three segments", timeout_s=90)


@node_case
def the_status_names_a_loss_over_a_restart_until_the_object_is_back(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), uploaded(cx, store, 2)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    intact = {part: store.read(part) for part in (object_with(store, 50), object_with(store, 150))}
    for count, (offset, part) in enumerate(zip((50, 150), intact, strict=True), 1):
        store.delete(part)
        equal(topic.fetch(offset)[0], STORAGE_ERROR)
        eventually(lambda count=count: len(notes(store)) == count, "the node notes the loss")
    for part, data in intact.items():
        node.stop(), node.start()
        eventually(lambda part=part: part in problem(node, "TIER_FAILING"), "the status names the object without a read", timeout_s=60)
        store.write(part, data)
    eventually(lambda: not problem(node, "TIER_FAILING"), "the node finds the object without a read", timeout_s=60)
    eventually(lambda: not notes(store), "the note is deleted")


@node_case
def the_status_names_the_end_of_a_lost_part_until_the_partition_starts_there(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), TieredTopic(cx, store, KEEPS_ALL | {"segment.bytes": str(6 << 20)})
    topic.write(700)
    topic.until(LATEST_TIERED, lambda offset: offset > 0)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    first = store.read(object_with(store, 0))
    end = next(offset for offset in range(700) if value(offset) not in first)
    store.delete(object_with(store, 0))
    equal(topic.fetch(0)[0], STORAGE_ERROR)
    eventually(lambda: notes(store), "the node notes the loss")
    topic.delete_before(end - 1)
    node.stop(), node.start()
    eventually(lambda: f"before offset {end} " in problem(node, "TIER_FAILING"), "the status names the end of the part")
    # A new client of librdkafka knows no leader yet.
    cx.admin().list_topics(topic.name, 30)
    topic.delete_before(end)
    eventually(lambda: not problem(node, "TIER_FAILING") and not notes(store), "the loss has ended", timeout_s=60)
    topic.check(end)


def replicated(cx, store, segments, replicas):
    cluster = ElasticCluster(cx)
    store.attach(*cluster.nodes)
    return cluster.start(), uploaded(cx, store, segments, replicas)


@cluster_case
def a_returning_follower_uploads_what_the_store_and_its_leader_lack(cx):
    store, cluster = Directory(cx), ElasticCluster(cx)
    store.attach(*cluster.nodes)
    cluster.start()
    # The second follower is behind the start of its leader's disk, and drops its log.
    for later in 0, 3 * SEGMENT:
        topic = uploaded(cx, store, 3, [1, 2, 3])
        cluster[3].stop()
        topic.write(later)
        topic.alter(KEEPS_NOTHING)
        topic.until_tiered()
        store.delete(*parts_with(topic, 150))
        cluster[3].start()
        eventually(lambda topic=topic: parts_with(topic, 150), "the follower uploads")
        topic.check()


@cluster_case
def a_follower_uploads_what_a_consumer_of_its_leader_has_missed(cx):
    store = Directory(cx)
    cluster, topic = replicated(cx, store, 3, [1, 2])
    topic.alter({"log.local.retention.bytes": "1"}, cluster[1])
    commands.run(cx, "topic", "set", topic.name, "--unset", "local.retention.bytes")
    topic.until_tiered()
    for offset in 50, 150, 250:
        store.delete(object_with(store, offset))
    topic.until_readable(150)
    eventually(lambda: parts_with(topic, 50) and parts_with(topic, 250), "the follower uploads the segments that nobody has read")
    eventually(lambda: not problem(cluster[1], "TIER_FAILING"), "nothing fails", timeout_s=60)


@case(SETTINGS | {"transaction.state.log.num.partitions": "1"}, fresh=True, only_chronik=True, timeout_s=400)
def a_listing_leads_to_an_upload_with_the_aborted_transactions(cx):
    store = Directory(cx)
    node, topic = single_node(cx, store), TieredTopic(cx, store, KEEPS_ALL)
    writer, values = transactions.producer(cx, batch_num_messages=10), [value(number) for number in range(400)]
    transactions.begin(writer, topic.name, *values[:150])
    writer.abort_transaction(30)
    transactions.begin(writer, topic.name, *values[150:])
    writer.commit_transaction(30)
    topic.end = 402
    eventually(lambda: topic.seal() or topic.offset(LATEST_TIERED) > 250, "the aborted records are uploaded")
    for segment in [(store.path / object_with(store, offset)).parent for offset in (0, 140)]:
        segment.rename(cx.directory / segment.name)
        eventually((segment / "index").exists, "the leader uploads the segment again", timeout_s=60)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    assert transactions.read(cx, topic.name) == values[150:]
    eventually(lambda: not problem(node, "TIER_FAILING"), "nothing fails")


@cluster_case
def a_new_replica_uploads_what_it_has_copied_from_the_store(cx):
    cluster, topic = replicated(cx, store := S3(cx), 5, [1])
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    topic.alter(KEEPS_ALL)
    first, later = object_with(store, 50), object_with(store, 350)
    held = store.fail("slow", methods=("GET",), path=later, delay_s=20)
    commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", 2, "--no-wait")
    eventually(lambda: held.hits, "the new replica asks for a later segment", timeout_s=60)
    # It reads ahead, so that request can overtake the one for the first segment.
    eventually(lambda: sizes(cluster[2], topic.name)["data"].get(0, 0) >= SEGMENT * len(value(0)), "it has copied the first segment", timeout_s=60)
    for key in first, index_of(first), later, index_of(later):
        store.delete(key)
    store.heal()
    eventually(lambda: parts_with(topic, 50), "it uploads the first segment again", timeout_s=120)


@cluster_case
def a_move_takes_the_last_copy_along(cx):
    cluster, topic = replicated(cx, store := S3(cx), 4, [1])
    store.fail("forbidden", methods=("PUT",), path=".part")
    store.delete(object_with(store, 250))
    topic.alter(KEEPS_NOTHING)
    eventually(lambda: "last copy" in problem(cluster[1], "TIER_FAILING"), "the leader keeps its copy", timeout_s=60)
    topic.until(EARLIEST_LOCAL, lambda offset: offset > 150)
    commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", 2)
    assert 150 < topic.offset(EARLIEST_LOCAL) <= 250 and topic.leader() is cluster[2]
    store.heal()
    expire(topic)


@node_case
def a_lost_part_returns_with_the_same_bytes(cx):
    """Then no node has an outdated index, and a bucket may forbid overwriting."""
    store = Directory(cx)
    single_node(cx, store)
    topic = uploaded(cx, store, 3)
    keys = topic.keys()
    objects = {key: store.read(key) for key in keys}
    store.delete(object_with(store, 50))
    overwrite(store, object_with(store, 150))
    expire(topic)
    equal([key for key, data in objects.items() if store.read(key) != data], [], "the objects that have changed")


def follower_with_last_copy(cx, lost_offsets):
    """Node 3 returns behind the start of its leader's disk, and the store refuses its upload."""
    cluster, topic = replicated(cx, store := S3(cx), 3, [1, 2, 3])
    end = topic.end
    cluster[3].stop()
    topic.write(4 * SEGMENT)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    store.fail("forbidden", methods=("PUT",), path=".part")
    lost = {part: store.read(part) for offset in lost_offsets(end) for part in parts_with(topic, offset)}
    for part in lost:
        store.delete(part)
    cluster[3].start()
    eventually(lambda: "last copy" in problem(cluster[3], "TIER_FAILING"), "the follower keeps its copy", timeout_s=90)
    return cluster, topic, lost


@cluster_case
def a_returning_follower_keeps_what_it_cannot_upload_and_no_move_deletes_it(cx):
    cluster, topic, _ = follower_with_last_copy(cx, lambda _: [150])
    eventually(lambda: not problem(cluster[1], "UNDER_REPLICATED"), "the follower catches up with its log", timeout_s=90)
    move = ("cluster", "move", "-t", topic.name, "-p", 0, "--to", "1,2", "--yes")
    # The metadata leader answers once the heartbeats of all nodes show the topic.
    cx.topic()
    refused = commands.run(cx, *move, code=None)
    assert refused.code != 0 and "node 3 may have their last copy" in refused.error, refused
    topic.store.heal()
    eventually(lambda: parts_with(topic, 150), "the follower uploads", timeout_s=260)
    eventually(lambda: commands.run(cx, *move, code=None).code == 0, "the move is accepted")
    topic.check()


@cluster_case
def a_follower_with_a_last_copy_waits_at_a_gap_in_the_store(cx):
    cluster, topic, lost = follower_with_last_copy(cx, lambda end: [150, end + 2 * SEGMENT])
    eventually(lambda: "stays behind its leader" in cluster[3].log_tail(1000), "the follower waits", timeout_s=90)
    topic.store.heal()
    eventually(lambda: not problem(cluster[1], "UNDER_REPLICATED") and parts_with(topic, 150), "it uploads and goes on", timeout_s=260)
    for part, data in lost.items():
        topic.store.write(part, data)
    topic.until_readable(150)
    topic.check()


@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=400)
def the_leader_finds_each_lost_part_that_nobody_reads(cx):
    store, node = only_in_a_directory(cx)
    intact = {part: store.read(part) for part in (object_with(store, 50), object_with(store, 250))}
    for part in intact:
        store.delete(part)
    for part, data in intact.items():
        eventually(lambda part=part: part in problem(node, "TIER_FAILING"), "the status names the object", timeout_s=90)
        store.write(part, data)
    eventually(lambda: not problem(node, "TIER_FAILING"), "nothing fails", timeout_s=60)


@case(SETTINGS, fresh=True, only_chronik=True, timeout_s=400)
def the_leader_reads_a_directory_and_its_advice_names_the_intact_records(cx):
    store, node = only_in_a_directory(cx)
    overwrite(store, part := object_with(store, 250))
    eventually(lambda: part in problem(node, "TIER_FAILING"), "the status names the object", timeout_s=90)
    assert f"also deletes the {int(part.split('/')[-2].split('-')[0])} offsets before the loss" in problem(node, "TIER_FAILING")


@cluster_case
def damage_after_a_read_is_mended_before_its_upload(cx):
    store, cluster = Directory(cx), ElasticCluster(cx)
    store.attach(*cluster.nodes)
    cluster.start()
    topic = TieredTopic(cx, store, KEEPS_ALL, [1, 2, 3])
    topic.write(SEGMENT // 2)
    # The leader then reads from its disk, and trusts that read for minutes.
    for node in cluster.nodes:
        node.stop(), node.start()
    eventually(lambda: not problem(cluster[1], "UNDER_REPLICATED"), "all replicas are in sync", timeout_s=90)
    topic.check()
    [path] = [path for path in topic.leader().data_dir.glob("topics/*/0/*.log") if value(20) in path.read_bytes()]
    with path.open("r+b") as file:
        file.seek(path.read_bytes().index(value(20)) + 20)
        file.write(b"bad sector")
    topic.write(2 * SEGMENT)
    topic.until(LATEST_TIERED, lambda offset: offset > 20, timeout_s=120)
    assert parts_with(topic, 20), "the store has the damaged record"


@node_case
def a_node_keeps_the_records_of_archived_parts(cx):
    archived = set()
    store = S3(cx, proxy=refusing(lambda request, key: request.command == "GET" and key in archived and "InvalidObjectState"))
    node, topic = single_node(cx, store), uploaded(cx, store, 3)
    archived.add(object_with(store, 150))
    topic.alter(KEEPS_NOTHING)
    eventually(lambda: "InvalidObjectState" in problem(node, "TIER_FAILING"), "the status names the cause", timeout_s=60)
    assert topic.offset(EARLIEST_LOCAL) <= 150
    topic.check()
    archived.clear()
    expire(topic)


def follower_left_behind(cx, store=Directory):
    """Node 3 is down, and has records that its leader has deleted."""
    cluster, topic = replicated(cx, store(cx), 3, [1, 2, 3])
    cluster[3].stop()
    topic.write(3 * SEGMENT)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    return cluster, topic


@cluster_case
def no_command_gives_up_a_stopped_replica_while_the_store_lacks_records(cx):
    cluster, topic = follower_left_behind(cx)
    topic.store.delete(*parts_with(topic, 150))
    equal(topic.fetch(150)[0], STORAGE_ERROR)
    eventually(lambda: "start any that is stopped" in problem(cluster[1], "TIER_FAILING"), "the leader knows of the loss", timeout_s=60)
    # The metadata leader answers once the heartbeats of all nodes show the topic.
    commands.run(cx, "topic", "create", "later", "--replication-factor", 2)
    refused = commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", "1,2", "--yes", code=None)
    assert refused.code != 0 and "node 3 may have their last copy" in refused.error, refused
    removal = ("cluster", "remove-node", 3, "--force", "--fewer-copies", "--yes")
    commands.until_it_says(cx, "--accept-data-loss", *removal, code=commands.REFUSED)
    cluster[3].start()
    topic.until_readable(150)


@cluster_case
def a_returning_follower_keeps_its_log_if_the_store_has_lost_its_owner_too(cx):
    cluster, topic = follower_left_behind(cx)
    [owner] = [key for key in topic.store.keys("tiered/") if key.endswith("/owner")]
    contents = topic.store.read(owner)
    for key in owner, *parts_with(topic, 150):
        topic.store.delete(key)
    cluster[3].start()
    eventually(lambda: not problem(cluster[1], "UNDER_REPLICATED"), "the follower catches up", timeout_s=90)
    topic.store.write(owner, contents)
    eventually(lambda: parts_with(topic, 150), "the follower uploads", timeout_s=260)
    topic.check()


@breadth
@node_case
def a_released_node_reads_a_segment_that_was_uploaded_again(cx):
    store, node = Directory(cx), cx.use(cx.new_broker("node"))
    store.attach(node)
    node.tables["cluster"] = {"max_level": released.DISKS_LEVEL}
    node.start()
    topic = uploaded(cx, store, 2)
    store.delete(index_of(object_with(store, 50)))
    store.delete(object_with(store, 150))
    expire(topic)
    node.stop()
    node.binary = released.program(released.V0_13)
    node.start()
    assert topic.offset(EARLIEST_LOCAL) > 150
    topic.check()


@cluster_case
def a_node_checks_the_log_of_a_replica_that_was_moved_away_before_it_deletes_it(cx):
    cluster, topic = follower_left_behind(cx)
    commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", "1,2", "--yes")
    topic.store.delete(*parts_with(topic, 150))
    [path] = [path for path in cluster[3].data_dir.glob("topics/*/0/*.log") if value(150) in path.read_bytes()]
    cluster[3].start()
    eventually(lambda: parts_with(topic, 150), "the node uploads the lost part", timeout_s=90)
    eventually(lambda: not path.exists(), "it deletes its old log", timeout_s=90)
    topic.check()


@breadth
@cluster_case
def an_old_log_uploads_its_later_segments_while_the_store_refuses_one(cx):
    cluster, topic = follower_left_behind(cx, S3)
    commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", "1,2", "--yes")
    refused, later = object_with(topic.store, 50), object_with(topic.store, 250)
    topic.store.delete(refused), topic.store.delete(later)
    topic.store.fail("forbidden", methods=("PUT",), path=refused.rsplit("/", 1)[0])
    [path] = [path for path in cluster[3].data_dir.glob("topics/*/0/*.log") if value(50) in path.read_bytes()]
    cluster[3].start()
    eventually(lambda: parts_with(topic, 250), "the node uploads the later part", timeout_s=90)
    assert path.exists() and not parts_with(topic, 50)
    topic.store.heal()
    eventually(lambda: not path.exists(), "it deletes its old log", timeout_s=260)
    topic.check()


@breadth
@cluster_case
def the_status_names_an_old_log_that_waits_for_the_store(cx):
    cluster, topic = follower_left_behind(cx, S3)
    commands.run(cx, "cluster", "move", "-t", topic.name, "-p", 0, "--to", "1,2", "--yes")
    [path] = [path for path in cluster[3].data_dir.glob("topics/*/0/*.log") if value(50) in path.read_bytes()]
    topic.store.fail("forbidden")
    cluster[3].start()
    wait_for_log(cluster[3], f"the old copy in {path.parent} stays")

    def is_listed():
        return "old copies" in problems(cx).get("TIER_FAILING", {}).get("examples", [])

    eventually(is_listed, "the status lists it", timeout_s=90)
    topic.store.heal()
    eventually(lambda: not path.exists(), "the node deletes its old log", timeout_s=260)
    eventually(lambda: not is_listed(), "the report ends")


@cluster_case
def a_follower_that_returns_during_a_known_loss_waits_for_the_store(cx):
    cluster, topic = replicated(cx, store := S3(cx), 3, [1, 2, 3])
    cluster[3].stop()
    topic.write(4 * SEGMENT)
    topic.alter(KEEPS_NOTHING)
    topic.until_tiered()
    store.delete(*parts_with(topic, 150))
    equal(topic.fetch(150)[0], STORAGE_ERROR)
    eventually(lambda: "start any that is stopped" in problem(cluster[1], "TIER_FAILING"), "the leader knows of the loss", timeout_s=60)
    # The metadata leader answers once the heartbeats of all nodes show the topic.
    commands.run(cx, "topic", "create", "later", "--replication-factor", 2)
    store.fail("forbidden")
    cluster[3].start()
    eventually(lambda: "stays behind its leader" in cluster[3].log_tail(1000), "the follower waits", timeout_s=90)
    store.heal()
    eventually(lambda: parts_with(topic, 150), "it uploads the lost part", timeout_s=260)
