"""Three nodes grow to five and shrink to three under load. `E2E_MEMBER_ROUNDS` and `E2E_SEED` choose the rounds."""

import os
import random
import time

from harness.members import ElasticCluster
from harness.members_load import Load
from harness.registry import breadth, case

ROUNDS = int(os.environ.get("E2E_MEMBER_ROUNDS", "1"))
SEED = int(os.environ.get("E2E_SEED", "1"))


@breadth
@case(nodes=3, only_chronik=True, timeout_s=180 + 120 * ROUNDS)
def nodes_come_and_go_under_load(cx):
    cluster = ElasticCluster(cx).start()
    load = Load(cx).start()
    started = time.monotonic()
    for number in range(1, ROUNDS + 1):
        story = one_round(cluster, load, random.Random(f"{SEED}-{number}"))
        print(f"round {number} after {time.monotonic() - started:.0f} s: {', '.join(story)}", flush=True)
    acked = load.finish()
    print(
        f"{ROUNDS} rounds, seed {SEED}: {acked} records acknowledged, 0 lost, 0 doubled, 0 reordered, 0 client errors; "
        f"the group read all of them, {load.repeated} twice"
    )


def one_round(cluster, load, dice):
    story = []

    def victim():
        return cluster.metadata_leader() if dice.random() < 0.4 else dice.choice(cluster.nodes)

    def settle(what):
        story.append(what)
        for topic in [*load.topics, "__consumer_offsets"]:
            cluster.wait_until_even(topic)
        cluster.wait_for_voters([node.node_id for node in cluster.nodes])
        load.progress(f"after {what}")

    first, second = sorted({1, 2, 3, 4, 5} - {node.node_id for node in cluster.nodes})
    cluster.add(first, wait=dice.random() < 0.5)
    cluster.add(second)
    settle(f"adding {first} and {second}")

    node = victim()
    cluster.remove(node, of=dice.choice(cluster.nodes))
    settle(f"removing {node.node_id}")

    node = victim()
    node.kill()
    cluster.replace(node)
    settle(f"replacing {node.node_id}")

    node = victim()
    node.kill()
    cluster.remove_dead(node)
    settle(f"forcing {node.node_id} out")
    return story
