"""The journal reads busy partitions between its points, continues a restored point, and notices a truncation and a lost mount."""

import os
import signal
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka.admin import NewTopic
from harness import commands, http
from harness.backups import destroy, fill, records
from harness.cluster import tolerant
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import KEYS, Journal, produce_lines, restored_values, topic_values
from harness.node_log import has_line, wait_for_log
from harness.records import produce_all
from harness.registry import breadth, case
from harness.store import BUCKET, PREFIX, S3, Directory
from harness.topics import delete_before

PARTITIONS = 4


def fetches(node):
    return http.scrape(node)("chronik_kafka_request_duration_seconds_count", api="Fetch", result="ok") or 0


def write_for(cx, topic, seconds):
    """Commits two of three transactions, of 400 KB each."""
    producer, deadline, count = cx.producer(transactional_id="teller"), time.monotonic() + seconds, 0
    producer.init_transactions(90)
    while time.monotonic() < deadline or count < 12:
        count += 1
        producer.begin_transaction()
        for index in range(40):
            producer.produce(topic, os.urandom(10_000), partition=index % PARTITIONS)
        producer.flush(90)
        (producer.commit_transaction if count % 3 else producer.abort_transaction)(90)
        time.sleep(0.05)


def check_copy(cx, journal, topic):
    journal.wait()
    journal.backups("restore", topic, "--prefix", prefix := cx.name())
    equal(records(cx, prefix + topic, PARTITIONS), records(cx, topic, PARTITIONS))
    equal((verdict := journal.backups("verify"))["result"], "intact")
    equal(verdict["gaps"], [])


@case(fresh=True, only_chronik=True)
def a_busy_topic_is_read_between_the_points(cx):
    journal = Journal(cx, Directory(cx), interval="1s").start()
    topic = cx.topic(PARTITIONS)
    journal.wait()

    def is_streaming():
        entries, before = len(journal.keys()), fetches(cx.broker)
        write_for(cx, topic, 3)
        entries, count = len(journal.keys()) - entries, fetches(cx.broker) - before
        print(f"{count} fetches for {entries} entries")
        return entries > 1 and count > 4 * entries

    eventually(is_streaming, "the writer fetches several times for each entry", 90)
    check_copy(cx, journal, topic)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def records_that_were_read_ahead_survive_elections_and_a_failing_store(cx):
    journal = Journal(cx, S3(cx), interval="1s").start()
    topic = cx.topic(PARTITIONS)
    journal.wait()
    for node in cx.cluster.nodes:
        write_for(cx, topic, 2)
        node.stop()
        journal.store.fail("lose", methods=("PUT",), path="/journal/", times=1)
        write_for(cx, topic, 2)
        cx.cluster.come_back([node])
        cx.cluster.wait_in_sync(topic)
    check_copy(cx, journal, topic)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=400)
def clusters_that_are_lost_before_their_first_base_keep_their_records(cx):
    store = S3(cx)
    journal, topic, wanted, points = Journal(cx, store, restore_if_empty=True), "orders", [], []
    journal.start()
    produce_lines(cx, cx.topic(name=topic), "in the base")
    cx.broker.stop()
    for key in store.keys("backups/"):
        store.delete(key)
    journal.start().wait()
    wanted.append("in the base")
    store.fail("forbidden", methods=("PUT",), path="/backups/data/")
    for life in range(3):
        # Each cluster gives these producers the same IDs, and leaves a transaction open.
        producer = cx.producer(transactional_id="teller")
        producer.init_transactions(90)
        for value in f"committed {life}", f"open {life}":
            producer.begin_transaction()
            produce_all(producer, topic, [(None, value)])
            if value.startswith("committed"):
                producer.commit_transaction(90)
        produce_lines(cx, cx.topic(name=f"new{life}"), "a")
        wanted.append(f"committed {life}")
        points.append((journal.wait(), list(wanted)))
        destroy(cx, journal.nodes)
        journal.start()
        equal((topic_values(cx, topic), [topic_values(cx, f"new{earlier}") for earlier in range(life + 1)]), (wanted, [["a"]] * (life + 1)))
    journal.problem("BACKUP_BASE_FAILING")
    store.heal()
    eventually(lambda: (head := journal.head())["adoption_number"] > head["history_number"], "the cluster has a base of its own", 120)
    for point, earlier in points:
        equal(restored_values(cx, journal, topic, "--until", point), earlier)
    equal((restored_values(cx, journal, topic), journal.backups("verify")["result"]), (wanted, "intact"))


@breadth
@case(fresh=True, only_chronik=True)
def a_takeover_by_hand_claims_no_age_before_its_base(cx):
    journal = Journal(cx, S3(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "of the old cluster")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.start()
    produce_lines(cx, cx.topic(name="orders"), "of the new cluster")
    journal.store.fail("forbidden", methods=("PUT",), path="/backups/data/")
    journal.backups("take-over", "--yes", "-b", cx.bootstrap)
    journal.problem("BACKUP_BASE_FAILING")
    equal(journal.status()["backup"]["lag_ms"], None)
    journal.store.heal()
    journal.wait()
    equal(restored_values(cx, journal, "orders"), ["of the new cluster"])


@breadth
@case(fresh=True, only_chronik=True)
def a_full_store_names_its_ways_out_and_the_journal_goes_on_with_room(cx):
    journal = Journal(cx, S3(cx)).start()
    produce_lines(cx, cx.topic(name="orders"), "before")
    journal.wait()
    journal.store.fail("full")
    produce_lines(cx, "orders", "while full")
    title = journal.problem("BACKUP_BEHIND", "are full")["title"]
    journal.store.heal()
    journal.wait()
    equal(restored_values(cx, journal, "orders"), ["before", "while full"])
    assert "Make room for one more base" in title, title


@breadth
@case(fresh=True, only_chronik=True)
def a_gap_counts_before_and_after_a_full_store_takes_it(cx):
    journal, gone, purged = Journal(cx, S3(cx), interval="1m").start(), "gone", "purged"
    for topic in gone, purged:
        produce_lines(cx, cx.topic(name=topic), "stored")
    # A stop stores a point, and the long interval keeps the later time within the reach of that point.
    eventually(lambda: journal.store.keys("backups/manifests/"), "there is a base", 90)
    cx.broker.stop()
    point = journal.head()["exact_ms"]
    journal.store.fail("full")
    journal.start()
    for topic in gone, purged:
        produce_lines(cx, topic, "lost")
    until = int(time.time() * 1000)
    cx.admin().delete_topics([gone])[gone].result(60)
    delete_before(cx, purged, 2)

    def check():
        for topic, text in (gone, "while the journal was behind"), (purged, "written and deleted"):
            [lacks] = journal.backups("restore", topic, "--until", until, "--prefix", cx.name(), code=INCOMPLETE)["lacks"]
            assert text in lacks, lacks
            equal(restored_values(cx, journal, topic, "--until", point), ["stored"])

    check()
    journal.store.heal()
    cx.broker.stop()
    journal.start()
    check()


@case(fresh=True, only_chronik=True)
def a_full_store_loses_the_chunks_of_a_failed_first_base(cx):
    journal = Journal(cx, S3(cx))
    keys = cx.broker.tables.pop("backup")
    journal.start()
    for topic in "big", "kept":
        produce_lines(cx, cx.topic(name=topic), "a")
    cx.broker.stop()
    cx.broker.tables["backup"] = keys
    # Another failure than a full store leaves the chunks to the next attempt.
    journal.store.fail("forbidden", methods=("PUT",), path="/backups/manifests/")
    journal.start().problem("BACKUP_BASE_FAILING")
    assert journal.store.keys("backups/data/")
    journal.store.fail("full", path="/backups/journal/")
    eventually(lambda: not journal.store.keys("backups/data/"), "the chunks are deleted", 90)
    journal.store.heal()
    journal.wait()
    equal((restored_values(cx, journal, "kept"), journal.backups("verify")["result"]), (["a"], "intact"))


@breadth
@case(fresh=True, only_chronik=True)
def an_empty_cluster_names_the_ways_out_of_a_full_store(cx):
    journal = Journal(cx, S3(cx), restore_if_empty=True).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.store.fail("full")
    with ThreadPoolExecutor() as pool:
        started = pool.submit(journal.start)
        try:
            eventually(lambda: has_line(cx.broker, "The store is full", "Make room", "`backup.restore_from`"), "the log has the ways out", 30)
        finally:
            journal.store.heal()
        started.result()
    equal(topic_values(cx, "orders"), ["a"])


@breadth
@case(fresh=True, only_chronik=True)
def restore_from_leaves_a_full_store_for_a_new_journal(cx):
    journal = Journal(cx, S3(cx), restore_if_empty=True).start()
    produce_lines(cx, cx.topic(name="orders"), "a")
    journal.wait()
    destroy(cx, journal.nodes)
    journal.store.fail("full", path=f"/{PREFIX}/")
    before, keys = journal.store.keys("backups/"), KEYS | {"url": f"s3://{BUCKET}/new"}
    cx.broker.tables["backup"] = keys | {"restore_from": journal.store.url}
    journal.start()
    produce_lines(cx, "orders", "b")
    journal.wait()
    equal((topic_values(cx, "orders"), journal.status()["problems"]), (["a", "b"], []))
    destroy(cx, journal.nodes)
    # With the same keys, a second loss brings the old journal back, which the status has to tell.
    journal.start().problem("BACKUP_STOPPED", "another cluster")
    equal(topic_values(cx, "orders"), ["a"])
    destroy(cx, journal.nodes)
    cx.broker.tables["backup"] = keys | {"restore_if_empty": True, "never_start_empty": True}
    journal.start()
    equal((topic_values(cx, "orders"), journal.store.keys("backups/")), (["a", "b"], before))


def restart_with_full_store(cx, **conditions):
    """Makes several bases, and restarts with a lower `keep`. Returns the journal, and its first entry and first base."""
    journal = Journal(cx, S3(cx), base_interval="1s").start()
    cx.topic(name="orders")
    journal.wait()
    journal.first_ms = journal.head()["exact_ms"]
    eventually(lambda: produce_lines(cx, "orders", "before") or len(journal.store.keys("backups/manifests/")) > 3, "there are four bases", 90)
    journal.wait()
    cx.broker.stop()
    oldest = journal.keys()[0], journal.store.keys("backups/manifests/")[0]
    journal.store.fail("full", **conditions)
    cx.broker.tables["backup"]["keep"] = "1s"
    return journal.start(), *oldest


@case(fresh=True, only_chronik=True)
def a_store_that_refuses_all_writes_loses_its_expired_points_and_keeps_the_newest(cx):
    journal, first_entry, first_base = restart_with_full_store(cx)
    before = topic_values(cx, "orders")
    produce_lines(cx, "orders", "while full")
    eventually(lambda: journal.keys()[0] != first_entry, "the first entry is deleted", 60)
    eventually(lambda: journal.backups("verify", code=None)["result"] == "intact", "verify knows the expiry", 60)
    assert "store is full" in " ".join(journal.backups("verify")["gaps"])
    early = journal.backups.run("restore", "orders", "--prefix", "early.", "--until", journal.first_ms, code=None)
    assert "broken" not in early.error, early.error
    equal(restored_values(cx, journal, "orders", "--until", journal.head()["exact_ms"]), before)
    journal.store.heal()
    journal.wait()
    eventually(lambda: first_base not in journal.store.keys("backups/"), "the first base is deleted", 60)
    equal(restored_values(cx, journal, "orders"), [*before, "while full"])
    equal(journal.backups("verify")["result"], "intact")


@breadth
@case(fresh=True, only_chronik=True)
def a_store_without_room_for_a_base_loses_its_expired_bases(cx):
    journal, *oldest = restart_with_full_store(cx, path="/backups/manifests/")
    eventually(lambda: produce_lines(cx, "orders", "later") or not set(oldest) & set(journal.store.keys()), "the first entry and base are deleted", 90)
    journal.problem("BACKUP_BASE_FAILING", "a lower `backup.keep`")
    journal.wait()
    equal(restored_values(cx, journal, "orders"), topic_values(cx, "orders"))
    equal(journal.backups("verify")["result"], "intact")


def check_older_copy(cx, backlog_mib):
    """The entries of `follow` name no disk, so only a point shows that the copy is older."""
    journal, node = Journal(cx, S3(cx), keep="1s"), cx.broker
    keys, older = node.tables.pop("backup"), node.directory / "older"
    node.start()
    produce_lines(cx, cx.topic(name="orders"), "first")
    cx.topic(name="backlog")
    node.stop()
    subprocess.run(["cp", "-a", node.data_dir, older], check=True)
    node.start()
    process = journal.backups.start("follow", "-b", cx.bootstrap, "--base-interval", "1s")
    eventually(lambda: produce_lines(cx, "orders", "later") or len(journal.store.keys("backups/manifests/")) > 3, "there are four bases", 90)
    process.send_signal(signal.SIGINT)
    process.wait(90)
    destroy(cx, [node])
    older.rename(node.data_dir)
    if backlog_mib:
        node.start()
        fill(cx, "backlog", backlog_mib)
        node.stop()
    before, node.tables["backup"] = journal.keys(), keys
    journal.store.fail("full")
    node.start()
    journal.problem("BACKUP_STOPPED", "is ahead of this cluster")
    equal(journal.keys(), before)


@breadth
@case(fresh=True, only_chronik=True)
def an_older_copy_frees_no_full_store(cx):
    check_older_copy(cx, 0)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=240)
def an_older_copy_with_a_backlog_frees_no_full_store(cx):
    """The backlog is larger than a part, whose upload fails before the point is compared."""
    check_older_copy(cx, 10)


@case(fresh=True, only_chronik=True)
def a_running_writer_leaves_an_empty_mount_point_alone(cx):
    store, mount_point = Directory(cx), cx.directory.resolve() / "mount-point"
    mounted = store.path.rename(cx.directory.resolve() / "mounted")
    mount_point.mkdir()

    def show(directory):
        (link := cx.directory / "link").symlink_to(directory)
        link.replace(store.path)

    show(mounted)
    journal = Journal(cx, store, restore_if_empty=True).start()
    wait_for_log(cx.broker, "the cluster starts empty")
    produce_lines(cx, topic := cx.topic(), "a")
    journal.wait()
    show(mount_point)
    produce_lines(cx, topic, "b")
    journal.problem("BACKUP_STOPPED", "has disappeared")
    assert "may not be mounted" in journal.backups.run("create", code=commands.REFUSED).error
    equal(list(mount_point.iterdir()), [])
    show(mounted)
    journal.wait()
    equal((restored_values(cx, journal, topic), journal.backups("verify")["gaps"], journal.head()["history_number"]), (["a", "b"], [], 1))


@breadth
@case({"min.insync.replicas": "1"}, nodes=3, only_chronik=True, timeout_s=400)
def an_unclean_election_is_a_gap_between_two_histories(cx):
    journal = Journal(cx, Directory(cx)).start()
    cluster, topic = cx.cluster, cx.name()
    writer = cluster.metadata_leader()
    leader, follower = cluster.others(writer)
    configs = {"unclean.leader.election.enable": "true"}
    cx.admin().create_topics([NewTopic(topic, 1, replica_assignment=[[leader.node_id, follower.node_id]], config=configs)])[topic].result(60)
    cluster.wait_in_sync(topic)
    produce_lines(cx, topic, "a")
    follower.stop()
    eventually(tolerant(lambda: list(cluster.partitions(topic, writer)[0].in_sync) == [leader.node_id]), "the leader is alone in sync", 90)
    produce_lines(cx, topic, "lost", "lost too")
    first_history = journal.wait(writer)
    leader.kill()
    cluster.come_back([follower])
    journal.problem("BACKUP_GAP", f"{topic}-0 was truncated from offset 3 to 1", writer)
    cluster.come_back([leader])
    produce_lines(cx, topic, "b", "c", "d")
    journal.wait()
    equal((restored_values(cx, journal, topic), restored_values(cx, journal, topic, "--until", first_history)), (list("abcd"), ["a", "lost", "lost too"]))
    assert "was truncated" in " ".join(journal.backups("verify")["gaps"])


@breadth
@case({"min.insync.replicas": "1"}, nodes=3, only_chronik=True, timeout_s=400)
def no_point_claims_the_time_of_records_that_were_given_up_unread(cx):
    journal = Journal(cx, S3(cx)).start()
    cluster, topic = cx.cluster, cx.name()
    writer = cluster.metadata_leader()
    leader, follower = cluster.others(writer)
    configs = {"unclean.leader.election.enable": "true"}
    cx.admin().create_topics([NewTopic(topic, 1, replica_assignment=[[leader.node_id, follower.node_id]], config=configs)])[topic].result(60)
    cluster.wait_in_sync(topic)
    produce_lines(cx, topic, "a")
    follower.stop()
    eventually(tolerant(lambda: list(cluster.partitions(topic, writer)[0].in_sync) == [leader.node_id]), "the leader is alone in sync", 90)
    journal.wait(writer)
    journal.store.fail("forbidden", methods=("PUT",))
    # A restore only warns of missing points until they span 10 s and two intervals.
    time.sleep(13)
    journal.problem("BACKUP_BEHIND", node=writer)
    produce_lines(cx, topic, "lost", "lost too")
    before_loss_ms = int(time.time() * 1000) + 1
    leader.kill()
    cluster.come_back([follower])
    eventually(tolerant(lambda: cluster.partitions(topic, writer)[0].leader == follower.node_id), "the follower leads", 90)
    cluster.come_back([leader])
    produce_lines(cx, topic, "b")
    journal.store.heal()
    journal.wait()
    equal((restored_values(cx, journal, topic), topic_values(cx, topic)), (["a", "b"], ["a", "b"]))
    journal.backups.run("restore", topic, "--prefix", "before.", "--until", before_loss_ms, code=REFUSED)
