"""One cluster over several sites: `[cluster.datacenters]` with `replication_mode = "sync"`."""

import json
import struct
from collections import Counter
from pathlib import Path

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions
from harness import checker, commands, http, wire
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.discovery import OnLoopback
from harness.flow import order, read_all, verdict
from harness.groups import OFFSETS_TOPIC
from harness.members import ElasticCluster, addresses
from harness.node_security import Operator
from harness.offsets import committed_offsets
from harness.registry import breadth, case
from harness.sites import LEADER_SITE, TABLE, in_sites, sites_table
from harness.stage import PARTITIONS, Stage
from harness.topics import topic_on_nodes
from harness.voters import PATIENT, produce_one, wait_for_voters

SMALL_INTERNAL_TOPIC = {"offsets.topic.num.partitions": "2"}
MEGABYTE = 1_000_000


@case(nodes=6, only_chronik=True, settings=SMALL_INTERNAL_TOPIC, timeout_s=300)
def leaders_and_consumers_stay_in_their_sites(cx):
    cluster = in_sites(cx, "aabbcc").start()
    topic = cx.topic(4, {LEADER_SITE: "b"})
    committed_offsets(cx.consumer(), [TopicPartition(topic, 0)])
    for name in (topic, OFFSETS_TOPIC):
        equal(spreads(cluster, name), {"abc"}, f"the sites of the replicas of {name}")
        wait_for_voters(cluster, name, 3)
    equal(Counter(known.leader for known in cluster.partitions(topic).values()), {3: 2, 4: 2}, "leaders")
    wait_for_metadata_voters(cluster, [2, 2, 1])

    leader = cluster.leader(topic)
    equal(produce_one(leader, topic), 0, "the answer to a write")
    far = next(node for node in cluster.partitions(topic)[0].replicas if site(cluster[node]) == "c")
    eventually(lambda: redirection(leader, topic, "c") == far, "a consumer of site c is sent there")
    equal([redirection(leader, topic, rack) for rack in ("b", "nowhere")], [-1, -1], "redirections")

    refused = commands.run(cx, "topic", "set", topic, f"{LEADER_SITE}=d", code=None)
    assert refused.code != 0 and "Use one of: a, b, c" in " ".join(refused.error.split()), refused
    commands.run(cx, "topic", "set", topic, f"{LEADER_SITE}=a")
    wait_for_leaders(cluster, topic, "a")
    sites = eventually(lambda: with_round_trips(status(cluster)), "the status has all round trips")
    equal([(it["name"], it["nodes"]) for it in sites], [("a", [1, 2]), ("b", [3, 4]), ("c", [5, 6])], "sites")
    equal([it["needed_for_metadata"] for it in sites], [False] * 3, "sites that the metadata needs")

    lost = cluster.nodes[:2]
    for node in lost:
        node.kill()
    eventually(tolerant(lambda: produce_one(cluster.leader(topic), topic) == 0), "another site takes writes", timeout_s=90)
    cluster.come_back(lost)
    wait_for_leaders(cluster, topic, "a")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_follower_in_another_site_gets_a_larger_window(cx):
    fill_windows(cx, in_sites(cx, "abc", replication=PATIENT))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def the_larger_window_works_over_tls(cx):
    cluster, operator = in_sites(cx, "abc", replication=PATIENT), Operator(cx, "node1", "node2", "node3")
    for node in cluster.nodes:
        operator.secure(node, between_nodes="require")
    fill_windows(cx, cluster)


def fill_windows(cx, cluster):
    """Writes while node 3 is stopped: through node 1 with the default window, and through node 2 with a small one."""
    cluster[2].tables["replication"] = {**PATIENT, "window": "2MiB"}
    cluster.start()
    if cluster.metadata_leader() is cluster[3]:
        cluster[3].stop()
        cluster.come_back([cluster[3]])
    stopped = cluster[3]
    wide, narrow = topic_on_nodes(cx, cluster.nodes), topic_on_nodes(cx, [cluster[2], cluster[1], stopped])
    producer = cx.producer(acks="all", compression_type="none")
    for topic in (wide, narrow):
        wait_for_voters(cluster, topic, 3)
        producer.produce(topic, b"first")
    equal(producer.flush(60), 0, "records without an answer")

    def unconfirmed_after_writing(topic):
        for _ in range(30):
            producer.produce(topic, bytes(900_000))
        equal(producer.flush(120), 0, "records without an answer")
        return bytes_in_sockets(stopped.wal_port)

    stopped.pause()
    assert (queued := unconfirmed_after_writing(narrow)) < 3.5 * MEGABYTE, queued
    unconfirmed_after_writing(wide)
    eventually(lambda: bytes_in_sockets(stopped.wal_port) > 16 * MEGABYTE, "the leader sends more than one socket holds")
    stopped.resume()
    for topic in (wide, narrow):
        eventually(lambda topic=topic: wire.fetch_from_replica(stopped.port, topic, 0, 30)[2], "the follower has all", 60)
        equal(len(read_all(cx, topic, 1)), 31, "records")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=200)
def a_rack_stands_for_its_site(cx):
    cluster = in_sites(cx, "abcc")
    for node in cluster.nodes:
        node.prepare()
        file = node.directory / "chronik.toml"
        file.write_text(f'rack = "rack-{node.node_id}"\n{file.read_text()}')
    cluster.come_back()
    cluster.wait_for_nodes()
    topic = topic_on_nodes(cx, cluster.nodes[:3])
    equal(produce_one(cluster[1], topic), 0, "the answer to a write")
    for rack, node in {"rack-2": 2, "b": 2, "rack-3": 3, "rack-4": 3, "rack-1": -1}.items():
        eventually(lambda rack=rack, node=node: redirection(cluster[1], topic, rack) == node, f"{rack} reads from {node}")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def nodes_with_other_sites_are_refused(cx):
    cluster = in_sites(cx, "abc")
    third = cluster[3]

    def launch_third(local, sites):
        third.kill()
        third.tables[TABLE] = sites_table(local, sites)
        third.prepare()
        third.launch()

    for node in cluster.others(third):
        node.prepare()
        node.launch()
    launch_third("c", "abcd")
    wait_for_log(third, "node 1 is in site a and lists the sites a, b, c, but node 3 is in site c and lists the sites a, b, c, d")
    launch_third("b", "abc")
    wait_for_log(cluster[1], "lists the site c, but no node of [[peers]] has it as `local`")
    launch_third("c", "abc")
    cluster.wait_for_nodes()
    eventually(lambda: status(cluster)["verdict"] == "HEALTHY", "the cluster is healthy", timeout_s=60)

    launch_third("d", "abd")
    assert third.wait_until_stopped() != 0
    wait_for_log(third, "it is in site d and lists the sites a, b, d, but node 1 is in site a and lists the sites a, b, c")
    equal([it["name"] for it in status(cluster)["sites"]], ["a", "b", "c"], "sites after the refusal")

    launch_third("c", "abcd")
    wanted = {"SITE_WITHOUT_NODES", "SITE_LISTS_DIFFER"}
    eventually(lambda: wanted <= codes(cluster), "the status names the site that is being added", timeout_s=60)


@breadth
@case(nodes=5, only_chronik=True, timeout_s=400)
def a_rolling_restart_adds_sites(cx):
    cluster = ElasticCluster(cx).start()
    stage = Stage(cx)
    topic_on_nodes(cx, cluster.nodes[:3])
    for node, local in zip(cluster.nodes, "aaabc", strict=True):
        equal(node.stop(), 0, f"node {node.node_id} stopped")
        node.tables[TABLE] = sites_table(local)
        node.prepare()
        stage.back(node)
        stage.flow.progress(100)
    wait_for_metadata_voters(cluster, [1, 1, 1])
    wait_for_voters(cluster, stage.topic, 3)
    assert "could not lose site a" in cluster.command("status", code=10).stdout
    cluster.command("rebalance")
    equal(spreads(cluster, stage.topic), {"abc"}, "the sites of the replicas")
    eventually(lambda: status(cluster)["verdict"] == "HEALTHY", "the cluster is healthy", timeout_s=60)
    _, document = http.document(cluster[1], "/api/v1/cluster")
    equal([it["nodes"] for it in document["sites"]], [[1, 2, 3], [4], [5]], "the sites over HTTP")

    sent, read = stage.flow.finish(), read_all(cx, stage.topic, PARTITIONS)
    equal((stage.flow.errors, len(read)), ([], len(sent)), "errors of the producer, and records in the log")
    verdict(checker.check(stage.flow.acked, read, sent=sent) + order(read) + checker.check_seen(stage.follower.finish(), read))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def sites_take_effect_when_the_level_is_raised(cx):
    cluster = in_sites(cx, "abc", cluster={"max_level": 6}).start()
    topic = cx.topic()
    wait_for_log(cluster[1], "[cluster.datacenters] has no effect until chronik.version is 7")
    equal(status(cluster)["sites"], [], "sites at level 6")
    cluster.stop()
    for node in cluster.nodes:
        del node.tables["cluster"]
    cluster.start()
    commands.until_it_says(cx, "", "cluster", "upgrade", code=commands.DONE)
    eventually(lambda: len(status(cluster)["sites"]) == 3, "the nodes have their sites", timeout_s=60)
    wait_for_voters(cluster, topic, 3)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def changes_of_members_keep_the_sites_apart(cx):
    cluster = in_sites(cx, "abc").start()
    topic = cx.topic(4, {LEADER_SITE: "c"})
    added = cluster.reserve(4)
    file = added.directory / "chronik.toml"
    printed = file.read_text()
    file.write_text("\n".join(line for line in printed.splitlines() if TABLE not in line))
    added.launch()
    wait_for_log(added, "it has no [cluster.datacenters], but node 1 is in site a")
    added.kill()
    file.write_text(printed.replace(f"# {TABLE}", TABLE))
    added.tables[TABLE] = sites_table("a")
    cluster.come_back([added])
    cluster.nodes.append(added)
    cluster.command("add-node", 4, *addresses(added))
    cx.admin().create_partitions([NewPartitions(topic, 6)])[topic].result(30)
    cx.wait_for_topic(topic, 6)
    equal(Counter(node for replicas in cluster.assignment(topic).values() for node in replicas), {1: 3, 2: 6, 3: 6, 4: 3})
    wait_for_leaders(cluster, topic, "c")

    refused = cluster.command("remove-node", 2, "--yes", code=commands.REFUSED)
    assert "it is the last node of site b" in " ".join(refused.stderr.split()), refused.stderr
    cluster.remove(cluster[1])
    equal(spreads(cluster, topic), {"abc"}, "the sites of the replicas")
    cluster.wait_for_voters([2, 3, 4])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def discovery_founds_a_cluster_over_sites(cx):
    founders = [f"127.0.1.{number}:5001" for number in (1, 2, 3)]
    discovery = f'[cluster.discovery]\nmode = "join"\ninsecure = true\njoin = {json.dumps(founders)}\n'
    nodes = OnLoopback(cx, f'{discovery}[{TABLE}]\nreplication_mode = "sync"\n')

    def start(number, local, sites="abc"):
        remotes = ",".join(sites_table(local, sites)["remotes"])
        nodes.start(number, CHRONIK_CLUSTER__DATACENTERS__LOCAL=local, CHRONIK_CLUSTER__DATACENTERS__REMOTES=remotes)

    def voters():
        done = nodes.command("cluster", "status", "-o", "json")
        return sorted(it["voters"] for it in json.loads(done.stdout)["sites"])

    start(1, "a")
    start(2, "a")
    start(3, "b", "abd")
    nodes.wait_for_line(1, "the cluster cannot be created", "lists the sites a, b, d")
    nodes.assert_empty(1, 2, 3)
    nodes.kill(3)
    start(3, "b")
    start(4, "d", "abd")
    nodes.wait_for_line(4, "the sites of this node differ from those of the cluster")
    nodes.assert_empty(4)
    nodes.kill(4)
    for number, local in zip((4, 5, 6), "bcc", strict=True):
        start(number, local)
    nodes.wait_until_healthy(6)
    eventually(lambda: voters() == [1, 2, 2], "the voters are spread", timeout_s=60)


def site(node):
    return node.tables[TABLE]["local"]


def spreads(cluster, topic):
    """Returns the sites of each partition's replicas, as sorted letters."""
    return {"".join(sorted(site(cluster[node]) for node in replicas)) for replicas in cluster.assignment(topic).values()}


def status(cluster):
    return json.loads(cluster.command("status", "-o", "json", code=None).stdout)


def codes(cluster):
    return {problem["code"] for problem in status(cluster)["problems"]}


def with_round_trips(document):
    return all(len(it["round_trips_us"]) == 2 for it in document["sites"]) and document["sites"]


def wait_for_log(node, text):
    eventually(lambda: text in " ".join(node.log_path.read_text().split()), lambda: f"{text!r} in:\n{node.log_tail()}", 60)


def wait_for_leaders(cluster, topic, wanted):
    def sites():
        return {known.leader >= 0 and site(cluster[known.leader]) for known in cluster.partitions(topic).values()}

    eventually(tolerant(lambda: sites() == {wanted}), f"site {wanted} leads {topic}", timeout_s=90)


def wait_for_metadata_voters(cluster, wanted):
    def counts():
        return sorted(Counter(site(cluster[node]) for node in wire.quorum(cluster[1].port)[0]).values(), reverse=True)

    eventually(tolerant(lambda: counts() == wanted), f"the sites have {wanted} voters", timeout_s=60)


def redirection(leader, topic, rack):
    """Returns the replica to which the leader sends a consumer with this `client.rack` (Fetch v11), or -1."""
    partitions = struct.pack(">iiiqqi", 1, 0, -1, 0, -1, 1024)
    body = struct.pack(">iiiibiii", -1, 0, 0, 1024, 0, 0, -1, 1) + wire.string(topic) + partitions
    with wire.Connection(leader.port) as connection:
        answer = wire.Reader(connection.request(wire.FETCH, 11, body + struct.pack(">i", 0) + wire.string(rack)))
    answer.bytes(4 + 2 + 4 + 4)
    answer.string()
    answer.bytes(4 + 4)
    equal(answer.int16(), 0, "the error of the fetch")
    answer.bytes(8 + 8 + 8)
    answer.bytes(16 * max(0, answer.int32()))
    return answer.int32()


def bytes_in_sockets(port):
    """Returns the bytes that were sent to this port and not read."""
    total = 0
    for line in Path("/proc/net/tcp").read_text().splitlines()[1:]:
        _, local, remote, _, queues, *_ = line.split()
        unsent, unread = (int(count, 16) for count in queues.split(":"))
        total += unsent * remote.endswith(f":{port:04X}") + unread * local.endswith(f":{port:04X}")
    return total
