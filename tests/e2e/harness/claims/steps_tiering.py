"""Moves the records of a topic to the object store. The other checks then read them from there."""

import time

from harness import commands
from harness.claims.steps import is_calm, step
from harness.claims.steps_topics import traffic
from harness.claims.verdicts import FalseClaim, within
from harness.claims.world import said

SEGMENT_MS = 200


def lasting_topics(world):
    return [topic for topic in world.reachable_topics() if not topic.retention_s]


def stored_segments(world):
    return {key for key in world.store.keys("") if key.startswith("tiered/") and key.endswith(".part")}


@step("backup", 1.5, lambda world: world.setup.tiering and is_calm(world) and lasting_topics(world), mixed=True)
def tier_topic(world, draw):
    topic, before = draw.choice(lasting_topics(world)), stored_segments(world)
    world.note(f"the records of {topic.name} move to the store")
    ended = world.run("topic", "set", topic.name, "remote.storage.enable=true", "local.retention.bytes=1", f"segment.ms={SEGMENT_MS}", file=False)
    if ended.code != commands.DONE:
        raise FalseClaim("tiering cannot be switched on", f"the status is {world.status()}", f"`topic set` ends with {said(ended)}")
    topic.is_tiered = True

    def is_uploaded():
        # A write after this time seals the segment before it.
        time.sleep(2 * SEGMENT_MS / 1000)
        traffic(world, topic, draw)
        return within(3, lambda: any(value > 0 for _, value in world.samples("chronik_tier_segments") or ()) and stored_segments(world) - before)

    if not within(90, is_uploaded):
        raise FalseClaim("a tiered topic uploads nothing", f"the status is {world.status()}", f"the store has no new segment of {topic.name}")
    world.compared["tier"] += 1
