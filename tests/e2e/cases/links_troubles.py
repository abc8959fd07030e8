"""A source that misbehaves. Each trouble has a state, a line in `cluster status` and a way out, and leaves the copy as it is."""

import math
import shutil
from pathlib import Path

from confluent_kafka.admin import NewPartitions, NewTopic
from harness import commands, http, transactions
from harness.backups import commit
from harness.cluster import tolerant
from harness.compaction import compact
from harness.configs import config_values
from harness.context import equal, eventually
from harness.disks import give, layout, wait_for_offline
from harness.link_logins import admit_link, link_with_login, login_file, secured_sites
from harness.links import (
    CLEANER_OFF,
    OWN,
    READ_ONLY,
    Site,
    blocks_promote,
    linked,
    refuses_promote,
    shows_trouble,
    start,
    wait_for_obstacle,
    wait_for_round,
    wait_until_equal,
    wait_until_well,
)
from harness.registry import breadth, case
from harness.status import wait_for_problem
from harness.topics import delete_before


@breadth
@case({"min.insync.replicas": "1"}, timeout_s=240, **OWN)
def an_unclean_election_truncates(cx):
    east = Site(cx, "east", nodes=3)
    west = Site(cx, "west").link_to(east)
    start(east, west)
    cluster, topics = east.cluster, ("copied-again", "kept")
    unclean = {"unclean.leader.election.enable": "true"}
    for created in east.admin().create_topics([NewTopic(name, 1, replica_assignment=[[1, 2]], config=unclean) for name in (*topics, "unread")]).values():
        created.result(30)

    def wait_for(topic, **wanted):
        eventually(tolerant(lambda: wanted.items() <= vars(cluster.partitions(topic, cluster[3])[0]).items()), f"{topic}: {wanted}", 60)

    for topic in (*topics, "unread"):
        cluster.wait_in_sync(topic)
        east.write(topic, "both")
    cluster[2].kill()
    for topic in topics:
        wait_for(topic, in_sync=[1])
        east.write(topic, "only node 1")
        wait_until_equal(east, west, topic)
    wait_for("unread", in_sync=[1])
    wait_until_equal(east, west, "unread")
    # The link returns to a source that is longer than the copy again.
    west.stop()
    east.write("unread", "only node 1")
    cluster[1].kill()
    cluster.come_back([cluster[2]])
    # An idempotent producer stops when it finds its records gone.
    east.forget_clients()
    for topic in (*topics, "unread"):
        wait_for(topic, leader=2)
        east.write(topic, "new 1", "new 2")
    west.start()
    for topic in topics:
        shows_trouble(west, topic, "DIVERGED", "link resync")
    wait_until_equal(east, west, "unread")
    west.wait_for_state("unread", "COPYING")
    equal(west.values("unread"), ["both", "new 1", "new 2"])
    west.link("resume", "kept")
    west.restart()
    for topic in topics:
        west.wait_for_state(topic, "DIVERGED")
        equal(west.values(topic), ["both", "only node 1"])

    west.link("resync", "copied-again", code=commands.REFUSED)
    west.link("resync", "copied-again", "--yes")
    equal(len(wait_until_equal(east, west, "copied-again")), 3)
    west.link("failover", "kept", "--yes")
    west.write("kept", "here")
    equal(west.values("kept"), ["both", "only node 1", "here"])
    wait_until_well(west, "copied-again")


@breadth
@case(**OWN)
def a_topic_is_deleted_and_created_again(cx):
    east, west = linked(cx)
    topics = [east.topic(name=name) for name in ("again", "gone", "dropped")]
    for topic in topics:
        east.write(topic, "old")
        wait_until_equal(east, west, topic)
        commands.run(east, "topic", "delete", topic, "--yes")
    east.topic(2, name="again")
    east.restart().write("again", "new 1", "new 2", "new 3")
    wait_for_round(east, west)
    for topic in topics:
        shows_trouble(west, topic, "SOURCE_GONE", "link failover")
        equal((west.values(topic), west.partition_count(topic)), (["old"], 1))

    west.link("resync", "gone", "--yes", code=commands.REFUSED)
    equal(west.values("gone"), ["old"])
    west.link("resync", "again", "--yes")
    equal(len(wait_until_equal(east, west, "again")), 3)
    west.link("failover", "gone", "--yes")
    west.write("gone", "here")
    equal(west.values("gone"), ["old", "here"])
    commands.run(west, "topic", "delete", "dropped", "--yes")
    wait_until_well(west, "again")


@breadth
@case(**OWN)
def retention_overtakes_the_link(cx):
    east, west = linked(cx)
    topic = east.topic()
    east.write(topic, "copied")
    wait_until_equal(east, west, topic)
    west.stop()
    east.write(topic, "missed 1", "missed 2", "left")
    delete_before(east, topic, 3)
    west.start()
    equal(shows_trouble(west, topic, "OVERTAKEN", "link resume")["missed_offsets"], 2)
    east.write(topic, "later")
    equal([record.offset for record in wait_until_equal(east, west, topic)], [3, 4])
    west.restart().wait_for_state(topic, "OVERTAKEN", missed_offsets=2)
    refuses_promote(east, west, topic, "OVERTAKEN")
    blocks_promote(west, topic)
    west.link("resume", topic)
    wait_until_well(west, topic)
    west.link("promote", topic)


@breadth
@case(CLEANER_OFF, **OWN)
def a_tombstone_is_missed(cx):
    east, west = linked(cx)
    topic = east.topic(configs={"cleanup.policy": "compact", "delete.retention.ms": "500"})
    east.write(topic, ("deleted", "old"), ("kept", "old"))
    wait_until_equal(east, west, topic)
    west.stop()
    east.write(topic, ("deleted", None))
    east.write(topic, ("last", "new"))
    eventually(lambda: (compact(east, east.broker), len(east.records(topic)))[1] == 2, "the tombstone is gone")
    west.start()
    shows_trouble(west, topic, "STALE", "link resync")
    eventually(lambda: [record.key for record in west.records(topic)] == [b"deleted", b"kept", b"last"], "the copy goes on")
    west.link("verify", topic, code=commands.FAILED)
    blocks_promote(west, topic)
    west.link("resync", topic, "--yes")
    equal([record.key for record in wait_until_equal(east, west, topic)], [b"kept", b"last"])
    wait_until_well(west, topic)


@breadth
@case(**OWN)
def a_transaction_stays_open(cx):
    east, west = linked(cx)
    topic, writer = east.topic(), transactions.producer(east, transaction_timeout_ms=600_000)
    east.write(topic, "before")
    transactions.begin(writer, topic, "open")
    east.write(topic, "behind")
    equal(shows_trouble(west, topic, "OPEN_TRANSACTION", "transaction")["lag_records"], 2)
    equal([record.value for record in west.records(topic, isolation_level="read_uncommitted")], [b"before"])
    blocks_promote(west, topic)
    assert config_values(east, "topic", topic).get(READ_ONLY) != "true"
    # A closed source still takes the marker.
    commands.run(east, "topic", "set", topic, f"{READ_ONLY}=true")
    writer.commit_transaction(60)
    west.link("promote", topic)
    equal(west.values(topic), ["before", "open", "behind"])
    wait_until_well(west, topic, "PROMOTED")


@breadth
@case(**OWN)
def the_source_is_another_cluster(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(name="orders"), "old")
    wait_until_equal(east, west, topic)
    east.stop()
    shows_trouble(west, topic, "UNREACHABLE", "")
    original = east.broker.data_dir.rename(east.directory / "original")

    def replace_source():
        east.start().write(east.topic(name=topic), "new 1", "new 2")
        east.topic(name="stranger")
        west.wait_for_link("east", "OTHER_CLUSTER")
        shows_trouble(west, topic, "OTHER_CLUSTER", "bootstrap")
        equal(west.partition_count("stranger"), 0)

    replace_source()
    equal(west.values(topic), ["old"])
    east.stop()
    shutil.rmtree(east.broker.data_dir)
    original.rename(east.broker.data_dir)
    east.start().write(topic, "back")
    wait_until_equal(east, west, topic)
    wait_until_well(west, topic)

    east.stop()
    shutil.rmtree(east.broker.data_dir)
    replace_source()
    equal(west.values(topic), ["old", "back"])
    west.link("resync", topic, "--yes")
    for name in (topic, "stranger"):
        wait_until_equal(east, west, name)
    wait_until_well(west, topic)


@breadth
@case(**OWN)
def a_link_reaches_its_own_cluster(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    west.link_to(east, bootstrap=[west.bootstrap], prefix="copy.").start().topic(name="orders")
    west.wait_for_link("east", "OTHER_CLUSTER")
    assert "OTHER_CLUSTER" in str(west.link_problems()), west.link_problems()
    equal(west.partition_count("copy.orders"), 0)


@breadth
@case(**OWN)
def a_name_is_taken(cx):
    east, west = linked(cx)
    west.write(topic := west.topic(name="orders"), "ours")
    east.write(east.topic(name=topic), "theirs 1", "theirs 2")
    shows_trouble(west, topic, "NAME_TAKEN", "prefix")
    west.write(topic, "still ours")
    west.link_to(east, prefix="east.").restart()
    wait_until_equal(east, west, topic, "east.orders")
    equal(west.values(topic), ["ours", "still ours"])
    wait_until_well(west, "east.orders")


@breadth
@case(**OWN)
def a_link_has_too_many_partitions(cx):
    east, west = linked(cx, max_partitions=3)
    wait_until_equal(east, west, east.topic(2))
    topic = east.topic(2)
    assert "max_partitions" in shows_trouble(west, topic, "REFUSED", "")["detail"]
    equal(west.partition_count(topic), 0)
    west.link_to(east, max_partitions=4).restart()
    wait_until_equal(east, west, topic)
    wait_until_well(west, topic)


@breadth
@case(**OWN)
def a_link_is_removed_from_the_file(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(), "copied")
    wait_until_equal(east, west, topic)
    del west.broker.tables["cluster.datacenters.links.east"], west.broker.tables["cluster.datacenters"]
    shows_trouble(west.restart(), topic, "NOT_CONFIGURED", "")
    west.link("failover", topic, "--yes")
    west.write(topic, "here")
    equal(west.values(topic), ["copied", "here"])
    wait_until_well(west, topic, "FAILED_OVER")


@case(**OWN)
def a_link_that_reaches_its_own_cluster_resyncs_nothing(cx):
    """As when the name of a lost site is pointed at the surviving one."""
    east, west = linked(cx)
    east.write(topic := east.topic(), "only copy")
    wait_until_equal(east, west, topic)
    west.link_to(east, bootstrap=[west.bootstrap]).restart().wait_for_link("east", "OTHER_CLUSTER")
    west.link("resync", topic, "--yes", code=commands.REFUSED)
    equal(west.values(topic), ["only copy"])


@breadth
@case(**OWN)
def a_failover_in_an_outage_names_missed_offsets(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(), "copied")
    wait_until_equal(east, west, topic)
    west.stop()
    east.write(topic, "missed", "left")
    delete_before(east, topic, 2)
    west.start().wait_for_state(topic, "OVERTAKEN")
    east.stop()
    west.wait_for_state(topic, "UNREACHABLE")
    said = west.link("failover", topic, "--dry-run").error
    assert "UNREACHABLE" in said and "OVERTAKEN" in said, said


@case(**OWN)
def a_reversal_names_the_first_records_that_it_gives_up(cx):
    east, west = linked(cx, both_ways=True)
    east.write(topic := east.topic(), *"abc")
    wait_until_equal(east, west, topic)
    west.link("promote", topic)
    assert "has deleted" not in east.link("reverse", topic, "--dry-run").error
    delete_before(west, topic, 2)
    assert "has deleted offsets 0 to 1" in east.link("reverse", topic, "--dry-run").error


@case(**OWN)
def a_copy_waits_at_the_stored_bytes_of_its_team(cx):
    east, west = linked(cx)
    topic, free = east.topic(name="shop.orders"), east.topic()
    east.write(topic, "first")
    wait_until_equal(east, west, topic)
    commands.run(west, "team", "set", "shop", "prefixes=shop.", "max.stored.bytes=1")
    eventually(lambda: commands.document(west, "team", "list", code=None)[0]["limits"]["max.stored.bytes"]["used"], "the bytes are measured")
    west.wait_for_state(topic, "COPYING")
    for name in topic, free:
        east.write(name, "second", "third")
    wait_until_equal(east, west, free)
    equal(west.values(topic), ["first"])
    assert "max.stored.bytes=1" in shows_trouble(west, topic, "REFUSED", "remove the reason")["detail"]
    refuses_promote(east, west, topic, "REFUSED")
    commands.run(west, "team", "set", "shop", "max.stored.bytes=1000000")
    equal(len(wait_until_equal(east, west, topic)), 3)
    wait_until_well(west, topic)


@case(**OWN)
def the_limits_of_teams_show_before_a_move(cx):
    east, west = linked(cx)
    for team, limit in ("g", "max.groups=1"), ("p", "max.partitions=1"), ("s", "max.stored.bytes=1000000"):
        commands.run(west, "team", "set", team, f"prefixes={team}.", limit)
    grouped, grown, full, free = (east.topic(name=name) for name in ("g.a", "p.a", "s.a", "free"))
    for topic in grouped, grown, full, free:
        east.write(topic, "first")
    for topic in grouped, grown, full, free:
        wait_until_equal(east, west, topic)

    east.admin().create_partitions([NewPartitions(grown, 2)])[grown].result(30)
    west.wait_for_state(grown, "REFUSED", lag_records=None, lag_seconds=None)
    assert "loses an unknown number" in west.link("failover", grown, "--dry-run").error
    eventually(lambda: http.scrape(west.broker)("chronik_link_lag_seconds", link="east", topic=grown) == math.inf, "the lag is unknown")

    def refuses(topic, reason):
        eventually(lambda: reason in west.link("promote", topic, "--dry-run", code=None).error, f"the dry run names {reason}")
        assert reason in west.link("promote", topic, "--timeout", "30s", code=commands.REFUSED).error
        assert config_values(east, "topic", topic).get(READ_ONLY) != "true"

    commands.run(west, "team", "set", "s", "max.stored.bytes=1")
    refuses(full, "max.stored.bytes=1")
    assert "would accept no records" in west.link("failover", full, "--dry-run").error

    for group in "g.1", "g.2":
        commands.run(east, "group", "reset", group, "--topic", grouped, "--to", "1")
    refuses(grouped, "POLICY_VIOLATION")
    west.link("promote", grouped, "--despite-problems", "--no-wait")
    eventually(lambda: "POLICY_VIOLATION" in (west.wait_for_state(grouped, "PROMOTING")["obstacle"] or ""), "the promotion waits")
    west.link("promote", free, "--timeout", "30s")
    west.wait_for_state(grouped, "PROMOTING")
    commands.run(west, "team", "set", "g", "--unset", "max.groups")
    west.wait_for_state(grouped, "PROMOTED")


@breadth
@case(**OWN)
def a_team_at_its_limit_frees_the_segments_of_deleted_records(cx):
    east, west = linked(cx)
    mirror, own = east.topic(name="shop.orders"), west.topic(name="shop.own")
    for site, topic in (east, mirror), (west, own):
        site.write(topic, "x" * 20_000)
    wait_until_equal(east, west, mirror)
    commands.run(west, "team", "set", "shop", "prefixes=shop.", "max.stored.bytes=10000")
    eventually(lambda: commands.document(west, "team", "list", code=None)[0]["limits"]["max.stored.bytes"]["used"], "the bytes are measured")
    east.write(mirror, "waits")
    west.wait_for_state(mirror, "REFUSED")
    for site, topic in (east, mirror), (west, own):
        delete_before(site, topic, 1)
    equal([record.value for record in wait_until_equal(east, west, mirror)], [b"waits"])
    wait_until_well(west, mirror)
    west.write(own, "accepted")


@case(**OWN)
def a_mirror_without_a_leader_is_not_promoted(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    _, second = give(west.link_to(east).broker, "data", "second")
    start(east, west)
    topic = east.topic(partitions=4)
    east.write(topic, "first")
    wait_until_equal(east, west, topic)
    lost = layout(west.broker, topic)["second"]
    west.stop()
    second.rename(second.with_name("unmounted"))
    west.start()
    wait_for_offline(west.broker, topic, lost)
    for options in ("--dry-run",), ("--timeout", "30s"):
        assert "without a leader" in west.link("promote", topic, *options, code=commands.REFUSED).error
    assert config_values(east, "topic", topic).get(READ_ONLY) != "true"


@case(**OWN)
def a_source_stays_open_while_a_partition_lacks_its_leader(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    _, second = give(east.broker, "data", "second")
    start(east, west.link_to(east))
    topic = east.topic(partitions=4)
    east.write(topic, "first")
    wait_until_equal(east, west, topic)
    placed = layout(east.broker, topic)
    east.stop()
    second.rename(second.with_name("unmounted"))
    east.start()
    wait_for_offline(east.broker, topic, placed["second"])
    west.link("promote", topic, "--no-wait")
    wait_for_obstacle(west, "the source stays open: the source's leader")
    east.write(topic, "second", partition=min(placed["data"]))
    east.stop()
    second.with_name("unmounted").rename(second)
    east.start()
    west.link("promote", topic)
    equal(sorted(west.values(topic)), ["first", "second"])


@case(**OWN)
def a_quiet_mirror_on_a_full_disk_is_not_promoted(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    node = west.link_to(east).broker
    node.disk_mib, node.tables["storage"] = 200, {"disk_reserve": "64MiB", "wal_file_size": "8MiB"}
    start(east, west)
    east.write(topic := east.topic(), "first")
    wait_until_equal(east, west, topic)
    filler = Path(f"/proc/{node.pid}/root{node.data_dir}/filler")
    filler.write_bytes(bytes(shutil.disk_usage(filler.parent).free - (56 << 20)))
    wait_for_problem(west, "DISK_FULL")
    assert "full disk" in west.link("promote", topic, code=commands.REFUSED).error
    assert "full disk" in west.link("failover", topic, "--dry-run").error
    east.write(topic, "second")
    filler.unlink()
    wait_until_equal(east, west, topic)
    wait_until_well(west, topic)
    west.link("promote", topic)
    west.write(topic, "third")


@breadth
@case({"offsets.topic.num.partitions": "4"}, **OWN)
def a_source_stays_open_while_it_lacks_a_group_coordinator(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    _, second = give(east.broker, "data", "second")
    start(east, west.link_to(east))
    topics = [east.topic(partitions=1) for _ in range(2)]
    topic = next(topic for topic in topics if layout(east.broker, topic).get("data"))
    east.write(topic, "first")
    commit(east, "billing", topic, 1)
    wait_until_equal(east, west, topic)
    lost = layout(east.broker, "__consumer_offsets")["second"]
    east.stop()
    second.rename(second.with_name("unmounted"))
    east.start()
    wait_for_offline(east.broker, "__consumer_offsets", lost)
    west.link("promote", topic, "--no-wait", "--despite-problems")
    wait_for_obstacle(west, "stays open: a partition of __consumer_offsets has no leader at the source")
    east.write(topic, "second")


@case(**OWN)
def a_source_stays_open_if_it_has_overtaken_a_paused_mirror(cx):
    east, west = linked(cx)
    east.write(topic := east.topic(), "first")
    wait_until_equal(east, west, topic)
    west.link("pause", topic)
    west.wait_for_state(topic, "PAUSED")
    # It may take the fetch that was on its way.
    for value in "second", "third", "fourth":
        east.write(topic, value)
    delete_before(east, topic, 4)
    west.link("promote", topic, "--no-wait")
    wait_for_obstacle(west, "the source stays open: partition 0 is stale or has missed")
    east.write(topic, "fifth")


@case(**OWN)
def a_source_stays_open_while_its_acls_cannot_be_read(cx):
    east, west = secured_sites(cx, "east", "west")
    east.start()
    admit_link(east)
    commands.run(east, "acl", "add", "--user", "link", "--operation", "AlterConfigs", "--topic", "*")
    link_with_login(west, east)
    west.start()
    east.write(topic := east.topic(), "first")
    wait_until_equal(east, west, topic)
    commands.run(east, "acl", "remove", "--user", "link", "--cluster", "--yes")
    west.link("promote", topic, "--no-wait", "--despite-problems")
    wait_for_obstacle(west, "the source stays open: the source's ACLs")
    east.write(topic, "second")
    west.security.add_user("operator")
    for resource, operation in (["--cluster"], "Alter"), (["--topic", "*"], "Describe"):
        commands.run(west, "acl", "add", "--user", "operator", "--operation", operation, *resource)
    login = ["--client-config", login_file(west, "operator")]
    said = west.link("failover", topic, "--dry-run", *login, bootstrap=west.security.bootstrap("SASL_SSL")).error
    assert "the age of the records is not checked" in " ".join(said.split()), said
