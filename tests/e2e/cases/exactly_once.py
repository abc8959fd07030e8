"""A chain of transactional copiers while nodes are killed. `E2E_ROUNDS` and `E2E_SEED` say how often, and which."""

import os
import random
import time

from harness import voters
from harness.copiers import Chain
from harness.registry import breadth, case

ROUNDS = int(os.environ.get("E2E_ROUNDS", "3"))
SEED = int(os.environ.get("E2E_SEED", "1"))
INTERNAL_TOPICS = ["__transaction_state", "__consumer_offsets"]


@breadth
@case(nodes=3, only_chronik=True, settings=voters.IN_SYNC, timeout_s=240 + 30 * ROUNDS)
def three_nodes_are_killed_in_turn(cx):
    kill_in_turn(cx, cx.cluster.nodes, ROUNDS)


@breadth
@case(nodes=3, only_chronik=True, settings=voters.QUORUM, timeout_s=240 + 30 * ROUNDS)
def three_nodes_with_quorum_commit_lag_and_are_killed(cx):
    """In each round transactions commit without one follower of a node. Then that node is killed, or all three are."""
    cluster = cx.new_cluster(proxied=True).start()
    dice, chain = random.Random(SEED), Chain(cx)
    chain.progress("at the start")
    for number in range(ROUNDS):
        for topic in [*chain.topics, *INTERNAL_TOPICS]:
            voters.wait_until_all_vote(cluster, topic)
        topic = dice.choice([chain.middle, chain.output, *INTERNAL_TOPICS])
        leader = cluster.leader(topic, dice.choice(sorted(cluster.partitions(topic))))
        behind = dice.choice(cluster.others(leader))
        cluster.network.mute_records_between(leader, behind)
        chain.progress(f"in round {number} while node {behind.node_id} lags")
        killed = cluster.nodes if number % 3 == 2 else [leader]
        for node in killed:
            node.process.kill()
        for node in killed:
            node.kill()
        cluster.network.heal()
        if number % 3 == 1:
            chain.progress(f"in round {number} without node {leader.node_id}")
        cluster.come_back(killed)
        chain.progress(f"after round {number}")
    print(f"{ROUNDS} rounds: {chain.finish()}")


@case(fresh=True, timeout_s=240 + 10 * ROUNDS)
def a_single_node_is_killed(cx):
    kill_in_turn(cx, [cx.broker], max(1, ROUNDS // 3))


def kill_in_turn(cx, nodes, rounds):
    dice, chain, victims = random.Random(SEED), Chain(cx), []
    chain.progress("at the start")
    for number in range(rounds):
        victims = victims or dice.sample(nodes, len(nodes))
        node = victims.pop()
        time.sleep(dice.uniform(0, 0.5))
        node.kill()
        if len(nodes) > 1 and number % 2 == 1:
            chain.progress(f"in round {number} without node {node.node_id}")
        node.start()
        chain.progress(f"after round {number}")
        if len(nodes) > 1:
            for topic in [*chain.topics, *INTERNAL_TOPICS]:
                cx.cluster.wait_in_sync(topic)
    print(f"{rounds} rounds: {chain.finish()}")
