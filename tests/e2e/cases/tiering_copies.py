"""Two copies of a data directory use one tiered store, and neither deletes the records of the other."""

import functools
import shutil

from harness import commands
from harness.context import equal, eventually
from harness.followers import Node
from harness.members import ElasticCluster
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.starts import switch_to
from harness.status import problems, wait_for_problem
from harness.store import S3, Directory
from harness.tiering import SETTINGS, TieredTopic, let_collect, metric, single_node

tiering_case = case(SETTINGS, fresh=True, only_chronik=True, timeout_s=240)


def copy_files(source, target):
    shutil.copytree(source, target, dirs_exist_ok=True, ignore=shutil.ignore_patterns("*.sock"))


def stopped_with_clone(cx, store):
    node, topic = single_node(cx, store), TieredTopic(cx, store)
    topic.fill(300)
    node.stop()
    store.attach(clone := cx.new_broker("clone"))
    copy_files(node.data_dir, clone.data_dir)
    return node, clone, topic


def delete_topic(cx, node, topic):
    commands.run(cx, "topic", "delete", topic.name, "--yes", bootstrap=node.bootstrap)
    let_collect(node)


def release(cx, store):
    """Deletes the object that the status names."""
    key = wait_for_problem(cx, "TIER_SHARED")["title"].split(" exists")[0].split()[-1]

    def is_released():
        if key in store.keys("tiered/"):
            store.delete(key)
        return "TIER_SHARED" not in problems(cx)

    eventually(is_released, "the problem ends", timeout_s=60)


def check_running_original(cx, store):
    node, clone, topic = stopped_with_clone(cx, store)
    node.start()
    topic.fill(300)
    switch_to(cx, clone.start())
    topic.end = 300
    topic.fill(300)
    let_collect(node)
    equal(list(problems(cx)), ["TIER_SHARED"])
    topic.check()
    delete_topic(cx, clone, topic)
    clone.stop()
    switch_to(cx, node)
    equal((list(problems(cx)), metric(node, "failing_partitions")), (["TIER_SHARED"], 1))
    release(cx, store)
    topic.until_no_garbage()
    topic.check()


@tiering_case
def a_clone_runs_beside_its_original(cx):
    check_running_original(cx, Directory(cx))


@breadth
@tiering_case
def a_clone_runs_in_the_same_bucket(cx):
    check_running_original(cx, S3(cx))


@tiering_case
def a_clone_starts_before_its_original(cx):
    node, clone, topic = stopped_with_clone(cx, Directory(cx))
    keys = topic.keys()
    delete_topic(cx, clone.start(), topic)
    equal(topic.keys(), keys)
    node.start()
    wait_for_problem(cx, "TIER_SHARED", bootstrap=clone.bootstrap)
    topic.check()


@breadth
@tiering_case
def an_operator_ends_the_wait_of_a_moved_node(cx):
    _, moved, topic = stopped_with_clone(cx, store := Directory(cx))
    delete_topic(cx, switch_to(cx, moved.start()), topic)
    (beat,) = (key for key in store.keys("tiered/") if "/node-" in key)
    wait_for_log(moved, beat)
    equal((problems(cx), bool(topic.keys())), ({}, True))
    store.delete(beat)
    topic.until_gone()


@breadth
@tiering_case
def a_disk_goes_back_to_a_snapshot(cx):
    node, snapshot, topic = stopped_with_clone(cx, store := Directory(cx))
    node.start()
    topic.fill(300)
    node.stop()
    keys = topic.keys()
    for path in node.data_dir.iterdir():
        shutil.rmtree(path) if path.is_dir() else path.unlink()
    copy_files(snapshot.data_dir, node.data_dir)
    switch_to(cx, node.start())
    topic.end = 300
    topic.fill(300)
    let_collect(node)
    equal(set(keys) - set(topic.keys()), set())
    release(cx, store)
    topic.until_no_garbage()
    topic.check()


@breadth
@case(SETTINGS, nodes=3, only_chronik=True, timeout_s=300)
def restarts_of_a_cluster_hold_nothing(cx):
    store, cluster = Directory(cx), ElasticCluster(cx)
    store.attach(*cluster.nodes)
    cluster.start()
    topic = TieredTopic(cx, store, replicas=[1, 2, 3])
    for node in cluster.running():
        topic.fill(150)
        node.kill()
        cluster.come_back([node])
        cluster.wait_in_sync(topic.name)
    topic.delete()
    topic.until_gone()
    assert "TIER_SHARED" not in problems(cx)


def launch_on(store, node):
    node.variables |= store.environment | {"CHRONIK_KAFKA__LOG__RETENTION__CHECK__INTERVAL__MS": 100}
    node.launch()
    node.wait_until_ready()
    return node


@tiering_case
def two_promoted_followers_notice_each_other(cx):
    store, (leader, *followers) = Directory(cx), (Node(cx, name) for name in ("leader", "one", "two"))
    cx.use(launch_on(store, leader.leads(*followers)))
    topic = TieredTopic(cx, store)
    topic.fill(300)
    for follower in followers:
        topic.until_readable(topic.end - 1, launch_on(store, follower.follows()))
    for node in leader, *followers:
        node.stop()
    wait_for_log(launch_on(store, followers[0].alone()), "has taken them over")
    switch_to(cx, launch_on(store, followers[1].alone()))
    wait_for_problem(cx, "TIER_SHARED", bootstrap=followers[0].bootstrap)
    followers[0].stop()
    release(cx, store)
    topic.check()


@tiering_case
def a_leader_answers_the_takeover_of_a_drill(cx):
    store, leader, follower = Directory(cx), Node(cx, "leader"), Node(cx, "follower")
    launch = functools.partial(launch_on, store)
    cx.use(launch(leader.leads(follower)))
    topic = TieredTopic(cx, store)
    topic.fill(300)
    topic.until_readable(topic.end - 1, launch(follower.follows()))
    follower.stop()
    leader.stop()
    delete_topic(cx, launch(follower.alone()), topic)
    launch(leader)
    assert "lower the epoch" in wait_for_problem(cx, "TIER_SHARED")["title"]
    follower.stop()
    (owner,) = (key for key in store.keys("tiered/") if key.endswith("/owner"))
    store.write(owner, store.read(owner).replace(b"epoch 1", b"epoch 0"))
    release(cx, store)
    topic.check()
