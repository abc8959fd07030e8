"""The commands that list, add, remove and replace nodes and rebalance partitions, as an operator types them."""

import json
import os
import pty
import re
import signal
import subprocess
import threading
import tomllib

from confluent_kafka.admin import NewTopic
from harness import commands, released
from harness.cluster import ChronikNode, tolerant
from harness.commands import FAILED, NOT_FOUND, REFUSED, USAGE
from harness.context import equal, eventually
from harness.flow import read_all
from harness.members import COMMAND_TIMEOUT_S, ElasticCluster, addresses, wipe
from harness.registry import breadth, case

STILL_RUNNING, UNHEALTHY, INTERRUPTED = 9, 10, 130
PARTITIONS = 4
# At this rate a large partition does not arrive while a case runs.
CRAWL = "--throttle", "1KiB/s"
FULL_SPEED = "--throttle", "1GiB"
LARGE_RECORD_BYTES = 10_000


def filled_topic(cx, cluster, replicas=None, size=10):
    """Returns a new topic and its records. `replicas` are the nodes of every partition."""
    topic = cx.name()
    assigned = {"replica_assignment": [replicas] * PARTITIONS} if replicas else {}
    new = NewTopic(topic, PARTITIONS, config={"min.insync.replicas": "1"}, **assigned)
    cx.admin().create_topics([new])[topic].result(60)
    cluster.wait_in_sync(topic)
    producer = cx.producer(enable_idempotence=True, batch_size=32_000)
    for number in range(200 * PARTITIONS):
        producer.produce(topic, b"%d" % number + b"." * size, partition=number % PARTITIONS)
    equal(producer.flush(60), 0, "records without an answer")
    return topic, records_of(cx, topic)


def records_of(cx, topic):
    return sorted(read_all(cx, topic, PARTITIONS))


def document(cluster, *arguments, code=0):
    return json.loads(cluster.command(*arguments, "-o", "json", code=code).stdout)


def listed(cluster, key):
    """Returns one key of every node of `list-nodes`, by number."""
    return {node["id"]: node[key] for node in document(cluster, "list-nodes")["nodes"]}


def says(text, *parts):
    for part in parts:
        assert part in text, f"{part!r} is not in:\n{text}"


def refused(cluster, arguments, *parts, code=REFUSED):
    done = cluster.command(*arguments, code=code)
    says(done.stderr, *parts, *([] if code == USAGE else ["\nwhy ", "\nfix "]))
    equal(done.stdout, "", "the output of a refused command")


def logs(node, text):
    eventually(lambda: text in node.log_tail(), f"node {node.node_id} logs {text!r}")


def wait_for_assignment(cluster, topic, wanted):
    eventually(tolerant(lambda: cluster.assignment(topic) == wanted), f"the replicas of {topic} are {wanted}")


def all_views_agree(cx, cluster):
    """Compares `list-nodes`, DescribeQuorum, DescribeCluster (through `status`) and Metadata with the running nodes."""
    ids = sorted(node.node_id for node in cluster.nodes)
    cluster.wait_for_voters(ids)
    cluster.wait_for_nodes()
    equal(listed(cluster, "raft_role"), dict.fromkeys(ids, "voter"), "roles")
    equal(listed(cluster, "stage"), dict.fromkeys(ids, "member"), "stages")
    equal([node["id"] for node in commands.document(cx, "cluster", "status", code=None)["nodes"]], ids, "status")


class Terminal:
    """A command that runs on a terminal, and is given the address of one node."""

    def __init__(self, node, *arguments):
        self.keyboard, device = pty.openpty()
        line = [os.environ["E2E_SERVER"], "cluster", *map(str, arguments), "-b", node.bootstrap]
        self.process = subprocess.Popen(line, stdin=device, stdout=device, stderr=device, env={"TERM": "xterm"})
        os.close(device)
        self.screen = ""
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.reader.join()
        os.close(self.keyboard)
        print(self.screen)

    def read(self):
        while chunk := tolerant(lambda: os.read(self.keyboard, 4096))():
            self.screen += chunk.decode(errors="replace")

    def shows(self, pattern):
        eventually(lambda: re.search(pattern, self.screen), f"the terminal shows {pattern!r}")

    def answer(self, question, text):
        self.shows(re.escape(question))
        os.write(self.keyboard, f"{text}\n".encode())

    def ends(self, code, *parts):
        equal(self.process.wait(COMMAND_TIMEOUT_S), code, "the exit code")
        self.reader.join()
        says(self.screen, *parts)


@case(nodes=3, only_chronik=True)
def an_added_node_starts_with_the_printed_file_and_respects_racks(cx):
    cluster, rack = ElasticCluster(cx, replication={"move_throttle": "32MiB"}), 'hall "b" \\ 2'
    for node in cluster.nodes:
        node.settings["broker.rack"] = "a"
    cluster.start()
    topic, records = filled_topic(cx, cluster, [1, 2])
    add = "add-node", 4, *addresses(cluster.machine(4)), "--rack", rack
    planned = cluster.command(*add, "--dry-run", "--print-config").stdout
    equal(list(listed(cluster, "stage")), [1, 2, 3], "nodes after a dry run")

    waited = commands.until_it_says(cx, "node 4 has not started yet", "cluster", *add, "--timeout", "2s", code=STILL_RUNNING)
    says(waited.out, planned)
    says(waited.error, "the cluster continues")
    assert re.search(r"4 +DOWN +joining +none", cluster.command("list-nodes").stdout)
    file = tomllib.loads(planned)
    equal((file["node_id"], file["rack"], file["replication"]["move_throttle"]), (4, rack, "32MiB"), "the file")

    fifth = "add-node", 5, "--kafka", "[::1]:1", "--wal", "[::1]:2", "--raft", "[::1]:3"
    file = tomllib.loads(document(cluster, *fifth, "--no-wait")["config"])
    equal([peer["id"] for peer in file["peers"]], [1, 2, 3, 4, 5], "peers, with the joining node")
    equal(file["node"]["addresses"]["raft"], "[::1]:3", "a listen address")
    cluster.command("remove-node", 5)

    cluster.add(4)
    equal(listed(cluster, "rack")[4], rack, "the rack")
    equal(listed(cluster, "replicas")[4], sum(listed(cluster, "leaders").values()), "each partition is in both racks")
    again = document(cluster, *add)
    equal((again["status"], again["changed"]), ("done", False), "the repeated command")
    all_views_agree(cx, cluster)
    equal(records_of(cx, topic), records, "records")


@case(nodes=3, only_chronik=True)
def bad_input_names_cause_and_fix_and_changes_nothing(cx):
    cluster = ElasticCluster(cx).start()
    topic = cx.topic(PARTITIONS)
    before, new = cluster.assignment(topic), addresses(cluster.machine(4))
    for verb in ("remove-node", "replace-node"):
        refused(cluster, [verb, 9], "no node 9", "[1, 2, 3]", code=NOT_FOUND)
    refused(cluster, ["add-node", 2, *new], "the number is taken", "such as 4")
    refused(cluster, ["add-node", 4, *new[:-1], cluster[2].bootstrap, "--print-config"], "an address of node 2")
    refused(cluster, ["add-node", 4, *new[:-1], new[1]], "given for two services")
    refused(cluster, ["add-node", 4, *new, "--rack", ""], "the rack is empty")
    refused(cluster, ["remove-node", 3], "3 copies, and only 2 nodes", "--fewer-copies")
    refused(cluster, ["remove-node", 3, "--force", "--fewer-copies"], "it is running")
    refused(cluster, ["remove-node", 3, "--cancel"], "not being removed")
    refused(cluster, ["replace-node", 3], "it is running")
    refused(cluster, ["rebalance", "--copies", 4], "only 3 nodes")
    refused(cluster, ["add-node", 2**31, *new], "numbers from 0", code=USAGE)
    refused(cluster, ["add-node", 4, *new[:-1], "0.0.0.0:1"], "cannot connect", code=USAGE)
    refused(cluster, ["add-node", 4, *new[:-1], "localhost"], "has no port", code=USAGE)
    refused(cluster, ["remove-node", 3, "--cancel", "--force"], "cannot be used with", code=USAGE)
    for rate in ("0MiB", "50", "fast"):
        refused(cluster, ["rebalance", "--throttle", rate], "--throttle", code=USAGE)

    twin = cluster.machines["twin"] = ChronikNode(cx.directory / "twin", cluster[2].settings, 2)
    twin.nodes, cluster[4].nodes = [cluster[1], twin, cluster[3]], [*cluster.nodes, cluster[4]]
    for node, text in ((twin, "knows node 2 with another data directory"), (cluster[4], "add-node 4 " + " ".join(new))):
        node.prepare()
        node.launch()
        logs(node, text)
        node.kill()
    all_views_agree(cx, cluster)
    equal(cluster.assignment(topic), before, "replicas")

    leader = cluster.metadata_leader()
    # The leader dies last, or the other two could elect a new one between the kills.
    cluster.others(leader)[0].kill()
    leader.kill()
    refused(cluster, ["rebalance", "--timeout", "2s"], "no metadata leader", code=UNHEALTHY)


@breadth
@case(nodes=2, only_chronik=True)
def a_directory_of_another_cluster_does_not_take_a_reserved_number(cx):
    cluster = ElasticCluster(cx).start()
    alone = cx.new_broker("alone")
    alone.settings["node.id"] = "3"
    alone.start()
    says(cluster.command("rebalance", of=alone, code=REFUSED).stderr, "without [[peers]]")
    alone.stop()
    node = cluster.reserve(3)
    alone.data_dir.rename(node.data_dir)
    node.launch()
    equal(node.wait_until_stopped(), FAILED, "the exit code")
    says(node.log_tail(), "holds the data of cluster", "empty data directory")
    equal(listed(cluster, "raft_role")[3], "none", "the role")


@breadth
@case(nodes=2, only_chronik=True)
def the_released_version_neither_serves_the_commands_nor_joins(cx):
    old = cx.new_broker("old", binary=released.program())
    old.start()
    cluster = ElasticCluster(cx).start()
    for verb in ("list-nodes", "rebalance"):
        says(cluster.command(verb, of=old, code=FAILED).stderr, "does not support this command", "older version")
    node = cluster.reserve(3)
    node.binary, node.nodes = old.binary, [*cluster.nodes, node]
    node.prepare()
    node.launch()
    with Terminal(cluster[1], "add-node", 3, *addresses(node)) as terminal:
        terminal.shows("start it with the version that the other nodes run")
    equal(listed(cluster, "raft_role")[3], "none", "the role")


@breadth
@case(nodes=4, only_chronik=True)
def a_cancelled_removal_restores_the_assignment(cx):
    cluster = ElasticCluster(cx).start()
    large, records = filled_topic(cx, cluster, [4, 1, 2], LARGE_RECORD_BYTES)
    empty = cx.topic(PARTITIONS)
    before = {topic: cluster.assignment(topic) for topic in (large, empty)}
    with Terminal(cluster[1], "remove-node", 4, *CRAWL) as terminal:
        terminal.shows(r"node 4 is leaving: \d+ of \d+ partitions and [\d.]+ MiB left")
        eventually(lambda: all(4 not in ids for ids in cluster.assignment(empty).values()), "empty partitions have moved")
        refused(cluster, ["remove-node", 3, "--fewer-copies"], "the removal of node 4 is under way")
        refused(cluster, ["rebalance"], "the removal of node 4 is under way")
        says(cluster.command("remove-node", 4, "--no-wait").stdout, "node 4 is leaving", "MiB left")
        back = document(cluster, "remove-node", 4, "--cancel", "--dry-run")
        assert back["remaining_bytes"] < LARGE_RECORD_BYTES, f"node 4 still has all records: {back}"
        says(cluster.command("remove-node", 4, "--cancel").stdout, "the removal of node 4 was cancelled")
        terminal.ends(FAILED, "cancelled by another command")
    for topic, assignment in before.items():
        wait_for_assignment(cluster, topic, assignment)
    all_views_agree(cx, cluster)
    equal(records_of(cx, large), records, "records")


@breadth
@case(nodes=3, only_chronik=True)
def add_node_fails_if_its_rebalance_is_cancelled(cx):
    cluster = ElasticCluster(cx).start()
    filled_topic(cx, cluster, size=LARGE_RECORD_BYTES)
    node = cluster.add(4, *CRAWL, wait=False)
    with Terminal(cluster[1], "add-node", 4, *addresses(node)) as terminal:
        terminal.shows("rebalancing: .* left")
        cluster.command("rebalance", "--cancel")
        terminal.ends(FAILED, "cancelled by another command")


@breadth
@case(nodes=3, only_chronik=True)
def a_rebalance_is_planned_cancelled_and_followed_through_a_change_of_the_leader(cx):
    cluster = ElasticCluster(cx).start()
    topic, records = filled_topic(cx, cluster, [1, 2], LARGE_RECORD_BYTES)
    before = cluster.assignment(topic)
    plan = document(cluster, "rebalance", "--dry-run", *CRAWL)
    copied = sum(move["copied_bytes"] for move in plan["moves"])
    assert copied == plan["remaining_bytes"] > 2_000_000 and plan["estimate_ms"] > 1_000_000, plan
    says(cluster.command("rebalance", "--dry-run").stdout, topic, "MiB to copy", "nothing was changed")
    equal(document(cluster, "list-nodes")["rebalancing"], False, "a rebalance after dry runs")

    with Terminal(cluster[1], "rebalance", *CRAWL) as terminal:
        terminal.shows("rebalancing: .* left")
        terminal.process.send_signal(signal.SIGINT)
        terminal.ends(INTERRUPTED, "detached: the cluster continues")
    slow = document(cluster, "rebalance", "--timeout", "2s", code=STILL_RUNNING)
    equal((slow["status"], slow["changed"], slow["throttle_bytes_per_second"]), ("running", False, 1024), "the state")
    with Terminal(cluster[1], "rebalance") as terminal:
        terminal.shows("rebalancing: .* left")
        says(cluster.command("rebalance", "--cancel").stdout, "was cancelled")
        terminal.ends(FAILED, "cancelled by another command")
    eventually(lambda: all(sorted(ids) == before[0] for ids in cluster.assignment(topic).values()), "no replica moves")
    says(cluster.command("rebalance", "--cancel").stdout, "no rebalance is under way")

    leader = cluster.metadata_leader()
    with Terminal(leader, "rebalance", "--throttle", "32KiB") as terminal:
        terminal.shows(r"left, [\d.]+ \w+/s, about \d+")
        leader.kill()
        terminal.shows(f"node {leader.node_id} is down")
        leader.start()
        cluster.command("rebalance", *FULL_SPEED)
        terminal.ends(0, "the rebalance has ended")
    cluster.wait_until_even(topic, copies=2)
    equal(records_of(cx, topic), records, "records")


@breadth
@case(nodes=3, only_chronik=True)
def an_empty_directory_prints_the_command_that_replaces_the_node(cx):
    cluster = ElasticCluster(cx).start()
    topic, records = filled_topic(cx, cluster)
    cluster[2].kill()
    wipe(cluster[2])
    says(cluster.when_dead("replace-node", 2, code=REFUSED).stderr, "needs --yes")
    cluster[2].launch()
    logs(cluster[2], "chronik-server cluster replace-node 2 -b ")
    cluster[2].kill()
    for answer, code in (("n", REFUSED), ("y", 0)):
        equal(listed(cluster, "stage")[2], "member", "the stage without consent")
        with Terminal(cluster[1], "replace-node", 2, "--no-wait") as terminal:
            terminal.answer("[y/N]", answer)
            terminal.ends(code)
    # Nothing more is given up, so there is no question.
    with Terminal(cluster[1], "replace-node", 2, *FULL_SPEED) as terminal:
        terminal.shows("node 2 has not started yet")
        cluster[2].launch()
        terminal.ends(0, "node 2 was replaced")
    cluster.wait_until_even(topic)
    all_views_agree(cx, cluster)
    equal(records_of(cx, topic), records, "records")


@breadth
@case(nodes=5, only_chronik=True)
def a_forced_removal_demands_consent_for_the_only_copies(cx):
    cluster = ElasticCluster(cx).start()
    kept, records = filled_topic(cx, cluster, [4, 5, 1])
    lost = {node_id: filled_topic(cx, cluster, [node_id])[0] for node_id in (4, 5)}
    cluster[4].kill()
    cluster[5].kill()
    for node_id, topic in lost.items():
        done = cluster.when_dead("remove-node", node_id, "--force", "--yes", code=REFUSED)
        says(done.stderr, f"{topic}-0", f"{topic}-3", "--accept-data-loss")
        assert kept not in done.stderr, done.stderr
    refused(cluster, ["remove-node", 4], "it is down", "--force")
    refused(cluster, ["remove-node", 4, "--force", "--accept-data-loss"], "needs --yes")
    for answer, code in (("y", REFUSED), ("lose", 0)):
        with Terminal(cluster[1], "remove-node", 4, "--force", "--no-wait") as terminal:
            terminal.answer("Type `lose`", answer)
            terminal.ends(code, f"{lost[4]}-0")
    cluster.nodes.remove(cluster[4])
    cluster.remove_dead(cluster[5], "--accept-data-loss")
    cluster.wait_until_even(kept)
    cluster.wait_in_sync(lost[4])
    all_views_agree(cx, cluster)
    equal(records_of(cx, kept), records, "records")
    cluster[5].launch()
    equal(cluster[5].wait_until_stopped(), FAILED, "the exit code of the removed directory")
    says(cluster[5].log_tail(), "no longer a member")


@breadth
@case(nodes=4, only_chronik=True)
def kafkas_tool_unregisters_only_a_dead_node(cx):
    cluster = ElasticCluster(cx).start()
    topic = cx.topic(PARTITIONS)
    tool = "org.apache.kafka.tools.ClusterTool", "unregister", "--bootstrap-server", cluster[1].bootstrap, "--id", 4
    says(cx.java_tool(*tool, check=False)[1], "it is running")
    cluster.nodes.pop().kill()
    cluster.when_dead("remove-node", 4, "--force", "--dry-run")
    equal(listed(cluster, "stage")[4], "member", "the stage after a dry run")
    says(cx.java_tool(*tool), "no longer registered")
    eventually(lambda: 4 not in listed(cluster, "stage"), "node 4 is gone")
    cluster.wait_until_even(topic)
    all_views_agree(cx, cluster)


@breadth
@case(nodes=3, only_chronik=True)
def metadata_leaders_remove_themselves_down_to_one_node_which_grows_again(cx):
    cluster = ElasticCluster(cx).start()
    topic, records = filled_topic(cx, cluster)
    for remaining in (2, 1):
        node = cluster.metadata_leader()
        done = cluster.command("remove-node", node.node_id, "--fewer-copies", of=node)
        says(done.stderr, "transfers its leadership", f"replication_factor of at most {remaining}")
        says(done.stdout, "its machine can be shut down")
        equal(node.wait_until_stopped(), 0, "the exit code of the removed node")
        cluster.nodes.remove(node)
        cluster.wait_until_even(topic, copies=remaining)
    refused(cluster, ["remove-node", cluster.nodes[0].node_id, "--fewer-copies"], "the last voter")
    node.launch()
    equal(node.wait_until_stopped(), FAILED, "the exit code of the removed directory")
    says(node.log_tail(), "no longer a member")
    all_views_agree(cx, cluster)

    cluster.add(node.node_id)
    cluster.add(4)
    cluster.command("rebalance", "--copies", 3)
    cluster.wait_until_even(topic)
    all_views_agree(cx, cluster)
    equal(records_of(cx, topic), records, "records")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def the_throttle_of_a_removal_replaces_that_of_an_earlier_move(cx):
    cluster = ElasticCluster(cx).start()
    topic, records = filled_topic(cx, cluster, [1], size=LARGE_RECORD_BYTES)
    commands.run(cx, "setting", "set", "--broker", 1, "leader.replication.throttled.rate=1024")
    cluster.command("remove-node", 1, "--fewer-copies", *FULL_SPEED, "--timeout", "100s", of=cluster[2])
    cluster.nodes.remove(cluster[1])
    equal(records_of(cx, topic), records, "records")
