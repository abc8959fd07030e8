"""HEALTHY against a new client, and the return to HEALTHY after the troubles."""

from harness.claims import clients
from harness.claims.model import PROBE
from harness.claims.verdicts import FalseClaim, hold

# Longer than a failover, and than the time for which a hanging disk may go unnoticed.
SERVICE_GRACE_S = 40
RECOVERY_GRACE_S = 60
COLUMN_FLAWS = ("two columns for one field", "a column that may mix two fields")


def recovery(world):
    """Without a trouble, the status reports only the lasting effects of earlier steps."""
    model = world.model

    def observe():
        if ended := [node for node in world.nodes if not node.running()]:
            raise FalseClaim("a node ends", "a node without a trouble keeps running", ended[0].log_tail(6))
        status = world.status()
        acknowledge_columns(world, status)
        lasting = status.about("TABLE") if model.has_stray_table or any(table.is_disturbed for table in model.tables.values()) else []
        lasting += status.about("GAP") if model.may_have_gap else []
        lasting += status.damage_notes(any) if model.is_damaged else []
        codes = sorted({problem["code"] for problem in status.problems if problem not in lasting})
        if status.verdict == "HEALTHY" or (lasting and not codes):
            return None
        return FalseClaim(f"no recovery from {', '.join(codes) or status.verdict}", "the cluster recovers when its troubles have ended", status)

    if not world.troubles:
        hold(observe, RECOVERY_GRACE_S)


def acknowledge_columns(world, status):
    """An operator accepts the report of a field with another type or number, and the table's rows are compared again."""
    examples = {example for problem in status.about("TABLE") for example in problem["examples"]}
    for name, table in world.model.tables.items():
        if table.topic.format.has_moved_field and examples & {f"{name} has {flaw}" for flaw in COLUMN_FLAWS}:
            world.run("table", "resume", name)


def service(world):
    """A new client writes, reads every acknowledged record, and joins a group."""

    def observe():
        status, topics = world.status(), list(world.model.topics.values())
        if is_serving(status):
            kind, claim = "HEALTHY", f"the status reports no trouble of clients: {status}"
        elif len(world.nodes) == 3 and "crowd" not in world.troubles:
            kind, claim = "one troubled node", f"two of three nodes serve the topics with three replicas; the status is {status}"
            topics = [topic for topic in topics if topic.replicas == 3 and not (topic.is_tiered and "store" in world.troubles)]
        else:
            return None
        world.compared["status"] += 1
        failure = new_client(world, topics)
        return failure and FalseClaim(f"{kind}, but {failure[0]}", claim, failure[1])

    hold(observe, SERVICE_GRACE_S)


def leftover(world, name):
    """A topic that a failed command has left behind serves clients, or the status names it."""

    def observe():
        status = world.status()
        if name in str(status.problems) or not is_serving(status) or not (count := (clients.partition_counts(world) or {}).get(name)):
            return None
        _, unfinished = clients.read(world, {name: count})
        return unfinished and FalseClaim("HEALTHY, but a topic is closed", f"the status does not name {name}: {status}", f"a consumer cannot read {unfinished}")

    hold(observe, SERVICE_GRACE_S)


def is_serving(status):
    return status.verdict == "HEALTHY" or 0 < len(status.about("BACKUP", "TABLE")) == len(status.problems)


def new_client(world, topics):
    """Returns the kind and the details of the client's first failure, or `None`."""
    model = world.model
    if failed := world.write_to_each_partition(model.topics[PROBE]):
        return "writes fail", f"a new producer cannot write to the partitions {[record.partition for record in failed]} of {PROBE}"
    fetched, unfinished = clients.read(world, {topic.name: topic.partitions for topic in topics})
    if unfinished:
        return "reads fail", f"a new consumer does not reach the end of {unfinished}"
    for topic in topics:
        topic.learn(fetched[topic.name])
        if difference := model.difference(topic.name, topic.kept(), fetched[topic.name]):
            return "records differ", difference
    if not clients.joins(world, model.new_name("visitor"), PROBE):
        return "a group cannot be joined", "a new member gets no partition"
    return None
