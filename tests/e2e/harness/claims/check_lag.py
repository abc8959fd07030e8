"""The lag of each group in the API, the command and the metrics against the model."""

import json
import os
from functools import partial

from harness.claims.verdicts import FalseClaim, hold
from harness.groups import find_coordinator

GRACE_S = 5


def lag(world):
    for group in sorted({group for group, _, _ in world.model.commits}):
        for observe in (in_api, in_command, in_metrics):
            hold(partial(observe, world, group), GRACE_S)


def bounds(model, group):
    """Returns the records that the group has yet to read in its topics, and the most that a lag may count, if the model knows that."""
    topics = [model.topics[name] for name in {name for owner, name, _ in model.commits if owner == group}]

    def position(topic, partition):
        return model.commits.get((group, topic.name, partition), (0,))[0]

    unread = sum(record.offset >= position(topic, record.partition) for topic in topics for record in topic.kept())
    offsets = sum(topic.end(partition) - position(topic, partition) for topic in topics for partition in range(topic.partitions))
    return unread, offsets if all(topic.is_dense for topic in topics) else float("inf")


def compare(world, group, source, claimed):
    least, most = bounds(world.model, group)
    world.compared["lag"] += claimed is not None
    if claimed is None or least <= claimed <= most:
        return None
    return FalseClaim(f"the lag is too {'low' if claimed < least else 'high'}", f"{source} gives {group} a lag of {claimed}", f"it has {least} records to read")


def in_api(world, group):
    page = world.document(f"/api/v1/groups?q={group}")
    claimed = next((item["lag_records"] for item in page.get("items", ()) if item["name"] == group), None)
    return None if page.get("warnings") else compare(world, group, "the API", claimed)


def in_command(world, group):
    ended = world.run("group", "describe", group, "-o", "json", "--timeout", "10s")
    return None if ended.code or "warning" in ended.error else compare(world, group, "`group describe`", json.loads(ended.out)[0]["lag"])


def in_metrics(world, group):
    """An alert needs a series above zero: the lag in seconds, or the partitions whose lag is unknown."""
    samples = None if "node" in world.troubles else world.samples("chronik_group_lag")
    if samples is None or not bounds(world.model, group)[0]:
        return None
    own = [(series, value) for series, value in samples if f'group="{group}"' in series]
    if any(value > 0 for series, value in own if "_seconds" in series or "_unknown" in series):
        return None
    if not own and is_omitted_by_old_node(world, group):
        return None
    return FalseClaim("no alert can see a lag", f"the metrics of {group} are {own}", f"it has {bounds(world.model, group)[0]} records to read")


def is_omitted_by_old_node(world, group):
    """Only the coordinator exports a group's lag, and version 0.13 exports none below `metrics.detail = "partition"`.

    Beside upgraded nodes, that claim is not one of the program under test. All nodes must name the old one as the coordinator.
    """
    if not world.is_mixed or world.setup.metrics_detail == "partition":
        return False
    old = [node.node_id for node in world.nodes if str(node.binary) != os.environ["E2E_SERVER"]]
    try:
        return all(find_coordinator(node, group) in old for node in world.nodes)
    except OSError, EOFError:
        return False
