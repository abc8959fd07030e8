"""A share group skips no job that takes the offset of a lost record."""

from harness import commands, share
from harness.cluster import tolerant
from harness.context import equal, eventually
from harness.registry import case
from harness.topics import placed_topic

SETTINGS = {"share.coordinator.state.topic.num.partitions": "1"}


def finish_all(group, end_offset):
    """Returns the offsets that a new member gets."""
    member, delivered = share.Member(group), []

    def has_last():
        for offset in sorted(member.fetch(wait_ms=500)):
            member.acknowledge(offset, share.ACCEPT)
            delivered.append(offset)
        return end_offset - 1 in delivered

    eventually(has_last, "the group gets the last job", timeout_s=60)
    member.leave()
    return delivered


@case(SETTINGS, nodes=3, only_chronik=True, timeout_s=240)
def a_group_goes_back_after_an_unclean_election(cx):
    cluster = cx.cluster
    topic = placed_topic(cx, [[3, 1]], configs={"min.insync.replicas": "1"})
    group = share.queue(cx, 3, topic)
    equal(finish_all(group, 3), [0, 1, 2])
    cluster[1].stop()
    share.produce_jobs(cx, topic, 4)
    equal(finish_all(group, 7), [3, 4, 5, 6])
    cluster[3].kill()
    cluster.come_back([cluster[1]])

    def leader():
        return cluster.partitions(topic, cluster[2])[0].leader

    def elect():
        commands.run(cx, "cluster", "elect", "--unclean", "--topic", topic, "--yes", code=None)
        return leader() == 1

    eventually(tolerant(elect), "node 1 leads", timeout_s=90)
    cluster[3].start()
    eventually(lambda: group.offsets() == [(3, 0)], "the group goes back without a member", timeout_s=60)
    share.produce_jobs(cx, topic, 6)
    equal(finish_all(group, 9), [3, 4, 5, 6, 7, 8])
