"""A chain of transactional copiers while nodes are killed. `E2E_ROUNDS` and `E2E_SEED` say how often, and which."""

import os
import random
import time

from harness.copiers import Chain
from harness.registry import breadth, case

ROUNDS = int(os.environ.get("E2E_ROUNDS", "3"))
SEED = int(os.environ.get("E2E_SEED", "1"))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=240 + 30 * ROUNDS)
def three_nodes_are_killed_in_turn(cx):
    kill_in_turn(cx, cx.cluster.nodes, ROUNDS)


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
            for topic in [*chain.topics, "__transaction_state", "__consumer_offsets"]:
                cx.cluster.wait_in_sync(topic)
    print(f"{rounds} rounds: {chain.finish()}")
