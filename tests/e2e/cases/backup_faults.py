"""Backup and restore while processes are killed, and the recovery of a cluster whose machines are all gone."""

import os
import re
import subprocess
from pathlib import Path

from confluent_kafka import OFFSET_STORED
from harness import commands
from harness.backups import MIB, Backups, assert_closed, commit, destroy, fill, records
from harness.commands import REFUSED
from harness.context import equal, eventually
from harness.flow import IDEMPOTENT, Flow
from harness.followers import PARTITIONS, leader_and_followers
from harness.registry import breadth, case
from harness.store import S3, Directory
from harness.topics import wait_for_end

PAGE = Path(__file__).resolve().parents[3] / "docs/operate/disaster-recovery.md"
# The records of `fill` in one chunk.
CHUNK_RECORDS = 32


@case(fresh=True, only_chronik=True)
def killed_commands_continue_with_a_directory(cx):
    store = Directory(cx)
    backups, topic = Backups(cx, store), cx.topic()
    fill(cx, topic, 17)
    process = backups.start("create")
    eventually(lambda: store.keys("backups/data/"), "the first chunk is being written")
    process.kill()
    process.wait()
    for listed in backups("list"):
        backups("verify", listed["id"])
    backups("create")

    # Opening a pipe blocks, like a file server that hangs.
    second = backups.chunks()[1]
    contents = store.read(second)
    store.delete(second)
    os.mkfifo(store.path / second)
    restore = ("restore", "--rename", f"{topic}=copy")
    assert "two new names" in backups.run(*restore, "--rename", f"{topic}=other", code=2).error
    process = backups.start(*restore)
    wait_for_end(cx, "copy", CHUNK_RECORDS)
    process.kill()
    cx.broker.kill()
    store.delete(second)
    store.write(second, contents)
    cx.broker.start()
    assert_closed(cx.port, "copy")
    equal(backups("create", "--dry-run", code=11)["lacks"], ["topic `copy`, whose restore is not complete"])
    assert "another unfinished restore" in backups.run(*restore, "--until", "-1h", code=REFUSED).error
    assert backups(*restore)["download_bytes"] < 10 * MIB
    equal(records(cx, "copy"), records(cx, topic))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def commands_and_leaders_are_killed_with_s3(cx):
    store, cluster = S3(cx), cx.cluster
    backups, topic = Backups(cx, store), cx.topic()
    fill(cx, topic, 26)
    backups.start_held("PUT", "create").kill()
    equal(backups("list"), [])
    store.faults.clear()
    [first] = backups.chunks()
    assert backups("create")["upload_bytes"] < 19 * MIB, f"{first} was uploaded again"

    restore = ("restore", "--rename", f"{topic}=copy")
    process = backups.start_held("GET", *restore)
    cluster.wait_in_sync("copy")
    wait_for_end(cx, "copy", CHUNK_RECORDS)
    process.kill()
    store.heal()
    process = backups.start_held("GET", *restore)
    leader = cluster.leader("copy")
    leader.kill()
    store.heal()
    equal(process.wait(120), 0)
    written = records(cx, topic)
    equal(records(cx, "copy"), written)

    # The node is still down, and the log of the copy has two leader epochs.
    backups("create", "copy")
    cluster.come_back([leader])
    cluster.wait_in_sync("copy")
    backups("restore", "copy", "--rename", "copy=second")
    equal(records(cx, "second"), written)


@case(fresh=True, only_chronik=True)
def replaced_records_are_backed_up_again(cx):
    """A node returns to an older copy of its disk. Like an unclean election, that gives old offsets to new records."""
    backups, topic, node = Backups(cx, Directory(cx)), cx.topic(), cx.broker
    fill(cx, topic, 1)
    backups("create")
    node.stop()
    subprocess.run(["cp", "-a", node.data_dir, node.directory / "older"], check=True)
    node.start()
    fill(cx, topic, 1)
    backups("create")
    destroy(cx, [node])
    (node.directory / "older").rename(node.data_dir)
    node.start()
    fill(cx, topic, 2)
    assert backups("create")["upload_bytes"] < 2.1 * MIB
    backups("restore", "--rename", f"{topic}=copy")
    equal(records(cx, "copy"), records(cx, topic))


@breadth
@case(fresh=True, only_chronik=True, timeout_s=200)
def a_leader_with_followers_is_backed_up(cx):
    *_, topic = leader_and_followers(cx)
    backups = Backups(cx, Directory(cx))
    fill(cx, topic, 1)
    backups("create")
    backups("restore", "--rename", f"{topic}=copy")
    equal(records(cx, "copy", PARTITIONS), records(cx, topic, PARTITIONS))


def follow(cluster, heading):
    """Runs the commands of a section of the page. The ID in the page stands for the last one that `backup list` has shown."""
    section = PAGE.read_text().split(f"\n## {heading}\n")[1].split("\n## ")[0]
    backup_id, last_id = r"\d{8}T[\d.]+Z", ""
    for line in "".join(re.findall(r"```sh\n(.*?)```", section, re.DOTALL)).strip().splitlines():
        command = [os.environ["E2E_SERVER"], *re.sub(backup_id, last_id, line).split()[1:]]
        if command[1] == "start":
            for node in cluster.nodes:
                node._command = command.copy
            cluster.start()
            continue

        def run(command=command):
            return subprocess.run(command, cwd=cluster[1].directory, capture_output=True, text=True, timeout=100, check=False)

        # The page says to wait until the status is healthy.
        if "status" in command:
            eventually(lambda: run().returncode == 0, run, timeout_s=60)
            continue
        done = run()
        assert done.returncode == 0, done
        if command[1:3] == ["backup", "list"]:
            last_id = re.findall(backup_id, done.stdout)[-1]


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240)
def the_recovery_page_brings_a_destroyed_cluster_back(cx):
    store, cluster = S3(cx), cx.new_cluster()
    store.attach(*cluster.nodes)
    cluster.start()
    topic = cx.topic(3)
    # The producer outlives the cluster, and must not create its topic in the new one.
    flow = Flow(cx, topic, 3, per_second=2000, allow_auto_create_topics=False, **IDEMPOTENT).start()
    flow.progress(50)
    follow(cluster, "Prepare")
    commit(cx, "billing", topic, 40)
    flow.progress(50)
    before = set(flow.acked)
    follow(cluster, "Prepare")
    flow.finish()
    destroy(cx, cluster.nodes)

    follow(cluster, "Recover")
    restored = [(record.partition, record.offset, record.value) for record in records(cx, topic, 3)]
    assert before <= set(restored)
    ends = {partition: offset for partition, offset, _ in restored}
    equal(restored, sorted(record for record in flow.acked if record[1] <= ends[record[0]]))
    equal(records(cx, topic, offset=OFFSET_STORED, group="billing")[0].offset, 40)
    equal([len(partition.replicas) for partition in cluster.partitions(topic).values()], [3] * 3)
    commands.run(cx, "produce", topic, stdin="the topic is open\n")
