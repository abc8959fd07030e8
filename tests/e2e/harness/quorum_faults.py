"""Faults for quorum commit. In each, the follower that is next in the order of replicas lacks acknowledged records
when its leader changes. An election that took it for being in sync would lose them."""

from collections import namedtuple

from confluent_kafka import ElectionType

from harness import voters
from harness.context import eventually

ALL = {}
# `behind` lacks committed records, and `holder` has them.
Replicas = namedtuple("Replicas", "leader behind holder")


def fault(function):
    ALL[function.__name__] = function
    return function


@fault
def a_follower_lags_and_its_leader_is_killed(trouble):
    replicas = lag(trouble)
    trouble.kill(replicas.leader)
    trouble.heal()
    trouble.goes_on()
    trouble.start(replicas.leader)


@fault
def a_follower_stands_still_and_its_leader_is_killed(trouble):
    replicas = lag(trouble)
    trouble.pause(replicas.behind)
    # In some rounds the follower is fenced meanwhile.
    trouble.moment(0, 5)
    trouble.kill(replicas.leader)
    trouble.heal()
    trouble.resume(replicas.behind)
    trouble.goes_on()
    trouble.start(replicas.leader)


@fault
def a_follower_lags_and_its_leader_is_stopped(trouble):
    replicas = lag(trouble)
    trouble.stop(replicas.leader)
    trouble.heal()
    trouble.goes_on()
    trouble.start(replicas.leader)


@fault
def a_follower_lags_and_its_leader_is_cut_off(trouble):
    replicas = lag(trouble)
    trouble.network("hold", replicas.leader)
    trouble.others_go_on(replicas.leader)
    trouble.heal()


@fault
def a_follower_lags_and_both_others_are_killed(trouble):
    replicas = lag(trouble)
    trouble.kill(replicas.leader, replicas.holder)
    trouble.heal()
    trouble.start(replicas.holder)
    trouble.goes_on()
    trouble.start(replicas.leader)


@fault
def a_follower_lags_and_all_are_killed(trouble):
    replicas = lag(trouble)
    trouble.kill(*replicas)
    trouble.heal()
    for node in (replicas.behind, replicas.holder, replicas.leader):
        trouble.start(node)
        trouble.moment(0, 2)


@fault
def a_follower_lags_and_preferred_leaders_are_elected(trouble):
    replicas = lag(trouble)
    trouble.note("preferred election", [replicas.leader])
    trouble.cx.admin().elect_leaders(ElectionType.PREFERRED).result(60)
    trouble.moment(0, 1)
    trouble.kill(replicas.leader)
    trouble.heal()
    trouble.goes_on()
    trouble.start(replicas.leader)


@fault
def a_follower_lags_and_the_commit_is_switched(trouble):
    replicas = lag(trouble)
    switch(trouble, "in-sync", replicas.holder)
    trouble.moment(0, 1)
    trouble.kill(replicas.leader)
    trouble.heal()
    trouble.goes_on()
    trouble.start(replicas.leader)
    for kind in ("quorum", "in-sync", "quorum"):
        trouble.moment(0, 1)
        switch(trouble, kind, replicas.holder)


def lag(trouble):
    """Drops the records from the leader of a partition to its first follower, until that lacks acknowledged ones."""
    cluster, topic, partition = trouble.cluster, trouble.topic, trouble.dice.randrange(3)
    leader = cluster.leader(topic, partition)
    behind, holder = (cluster[number] for number in replicas_of(trouble, partition) if number != leader.node_id)
    trouble.note(f"no records from {leader.node_id} to", [behind], kind="network")
    cluster.network.mute_records_between(leader, behind)
    trouble.goes_on(100)
    eventually(lambda: voters.lacks_committed(leader, behind, topic, partition), "the follower lacks committed records")
    # On a slow machine it may have left the in-sync set by now.
    trouble.counts["in sync and behind"] += behind.node_id in cluster.partitions(topic, leader)[partition].in_sync
    return Replicas(leader, behind, holder)


def replicas_of(trouble, partition):
    return trouble.cluster.partitions(trouble.topic)[partition].replicas


def switch(trouble, kind, node):
    trouble.note(f"{kind} through", [node], kind="switch")
    voters.switch(trouble.cx, trouble.topic, kind, node)
