"""Backups have the positions of share groups, so that no job is skipped after a restore."""

from harness.context import equal, eventually
from harness.journal import Journal
from harness.registry import breadth, case
from harness.share import Group, Member, produce_jobs, queue
from harness.store import Directory


def restored_offsets(cx, journal, group, prefix, *arguments):
    """Returns the start offset and the lag of the group's copy."""
    journal.backups("restore", group.topic, "--prefix", prefix, *arguments)
    copy = Group(cx, prefix + group.topic)
    copy.name = prefix + group.name
    return copy.offsets()


@case(fresh=True, only_chronik=True)
def a_group_keeps_its_position_in_an_idle_partition(cx):
    journal, topic = Journal(cx, Directory(cx)).start(), cx.topic()
    produce_jobs(cx, topic, 3)
    group = Group(cx, topic)
    Member(group).fetch(wait_ms=500)
    journal.wait()
    eventually(lambda: restored_offsets(cx, journal, group, cx.name("copy") + ".") == [(3, 0)], "the copy has the position")


@case(fresh=True, only_chronik=True)
def the_first_point_after_the_first_group_has_it(cx):
    journal = Journal(cx, Directory(cx), interval="4s").start()
    group = queue(cx, 5)
    journal.wait()
    group.reset(2)
    equal(restored_offsets(cx, journal, group, "copy.", "--until", journal.wait()), [(2, 3)])


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_journal_follows_groups_after_the_crash_of_their_coordinator(cx):
    journal = Journal(cx, Directory(cx)).start()
    writer = cx.cluster[cx.admin().list_topics(timeout=30).controller_id]
    group = queue(cx, 5)
    while group.coordinator_port() == writer.port:
        group = Group(cx, group.topic)
    group.reset(1)
    journal.wait()
    next(node for node in cx.cluster.nodes if node.port == group.coordinator_port()).kill()
    group.reset(2)
    journal.wait()
    equal(restored_offsets(cx, journal, group, "copy."), [(2, 3)])
