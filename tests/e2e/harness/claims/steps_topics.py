"""Steps of applications: topics, records, transactions, groups and schemas."""

import time

from confluent_kafka import TopicPartition
from confluent_kafka.admin import NewPartitions

from harness.claims import clients, formats
from harness.claims.model import PROBE, Table, Topic
from harness.claims.steps import has_topics, step
from harness.claims.verdicts import FalseClaim, within
from harness.claims.world import said
from harness.schema_registry import Registry, framed

FAST_MS, SLOW_MS = 200, 3_600_000
RETENTION_S = 5


def create(world, topic, configs=()):
    """Returns whether the topic exists afterwards."""
    configs = [f"retention.ms={topic.retention_s * 1000 if topic.retention_s else -1}", *configs]
    sizes = ("--partitions", topic.partitions, "--replication-factor", topic.replicas)
    ended = world.run("topic", "create", topic.name, *sizes, *(part for config in configs for part in ("-c", config)), file=False)
    if exists := has_partitions(world, topic.name, topic.partitions, ended.code == 0, f"`topic create` ends with {said(ended)}"):
        world.model.topics[topic.name] = topic
        world.model.deleted.pop(topic.name, None)
    return exists


def has_partitions(world, name, count, has_succeeded, claim):
    """Returns whether a change has taken effect, which it must after a success. `count` is `None` for a deleted topic."""
    is_done = within(60 if has_succeeded else 3, lambda: all((clients.partition_counts(node) or {name: 0}).get(name) == count for node in world.sound_nodes()))
    if has_succeeded and not is_done:
        raise FalseClaim("a change of a topic has no effect", claim, f"the topics are {clients.partition_counts(world)}")
    return is_done


def create_probe(world):
    if not within(60, lambda: create(world, Topic(PROBE, 4, len(world.nodes), formats.Text()))):
        raise FalseClaim("a new cluster refuses a topic", "its nodes are ready", world.status())


@step("", 1.5, lambda world: len(world.model.topics) < 5, mixed=True)
def create_topic(world, draw):
    model, setup = world.model, world.setup
    name = draw.choice(sorted(model.deleted)) if model.deleted and draw.random() < 0.3 else model.new_name("topic")
    is_again = name in model.deleted
    values = model.deleted[name].format if is_again else formats.drawn(draw) if setup.tables else formats.Text()
    topic = Topic(name, draw.randint(1, 3), draw.choice((1, 3, 3, 3)) if setup.nodes == 3 else 1, values, RETENTION_S if draw.random() < 0.15 else None)
    table = Table(topic, draw.choice(("append", "append", "upsert")), is_slow=False, is_disturbed=is_again) if setup.tables else None
    world.note(
        f"create {name}: {topic.partitions} partitions, {topic.replicas} replicas, {type(values).__name__}"
        + (f", retention of {RETENTION_S} s" if topic.retention_s else "")
        + (f", {table.mode} table" if table else "")
    )
    if values.kind and not is_again and not register(world, topic, values.fields):
        topic.format = formats.Text()
    if create(world, topic, [f"chronik.table={table.mode}", f"chronik.table.interval.ms={FAST_MS}"] if table else []):
        model.tables |= {name: table} if table else {}
        traffic(world, topic, draw)


def register(world, topic, fields):
    """Returns whether the registry has accepted a schema, which the topic's producers then use."""
    body = {"schema": topic.format.schema(fields), "schemaType": topic.format.kind}
    status, answer = Registry(world.sound_nodes()[0]).answer("POST", f"/subjects/{topic.name}-value/versions", body)
    if status == 200:
        topic.format.has_moved_field |= topic.format.moves_field(fields)
        topic.format.fields, topic.format.schema_id = fields, answer["id"]
    return status == 200


def traffic(world, topic, draw, **options):
    if topic in world.reachable_topics():
        world.write(topic, world.new_records(topic, draw, draw.randint(15, 40)), **options)


@step("", 2, has_topics, mixed=True)
def write(world, draw):
    topic = draw.choice(world.reachable_topics())
    world.note(f"write to {topic.name}")
    traffic(world, topic, draw)


@step("", 1, has_topics, mixed=True)
def transact(world, draw):
    topic = draw.choice(world.reachable_topics())
    world.note(f"abort one transaction in {topic.name}, and commit one")
    aborted, topic.is_dense = world.new_records(topic, draw, 8), False
    for record in aborted:
        del world.model.sent[record.serial]
    # A transaction that stays open would hide later records until its timeout.
    clients.write(world, topic.name, aborted, 6 * clients.ATTEMPT_S, "abort")
    traffic(world, topic, draw, timeout_s=6 * clients.ATTEMPT_S, transaction="commit")


def typed_topics(world):
    return [topic for topic in world.reachable_topics() if topic.format.kind]


@step("tables", 1.2, typed_topics)
def change_schema(world, draw):
    topic = draw.choice(typed_topics(world))
    fields = topic.format.evolved(draw)
    world.note(f"change the schema of {topic.name} to {fields}, and write")
    register(world, topic, fields)
    traffic(world, topic, draw)


@step("tables", 0.2, typed_topics)
def write_bad_record(world, draw):
    topic = draw.choice(typed_topics(world))
    world.note(f"write a record to {topic.name} that its schema does not decode")
    world.write(topic, [world.model.new_record(0, world.model.new_name("bad").encode(), framed(topic.format.schema_id, b"\xff" * 12), None)])
    disturb(world, topic)


@step("", 1, has_topics, mixed=True)
def commit_offsets(world, draw):
    topic, group = draw.choice(world.reachable_topics()), draw.choice(("billing", "shipping"))
    partitions = range(topic.partitions if draw.random() < 0.6 else 1)
    offsets = {partition: round(draw.random() * topic.end(partition)) for partition in partitions}
    world.note(f"{group} commits {offsets} in {topic.name}")
    if not within(60, lambda: clients.commit(world, group, topic.name, offsets)):
        raise FalseClaim("a commit fails", f"the status is {world.status()}", f"{group} cannot commit")
    world.model.commits |= {(group, topic.name, partition): (offset, time.time()) for partition, offset in offsets.items()}


@step("backup", 0.4, lambda world: has_topics(world) and not world.applications)
def start_application(world, _draw):
    names = [PROBE, *(topic.name for topic in world.reachable_topics())]
    world.note(f"an application starts to read {names}")
    world.applications.append(clients.Application(world, "application", names))
    world.applications[0].has_read.wait(clients.ATTEMPT_S)


@step("tables", 0.8, has_topics, mixed=True)
def add_partition(world, draw):
    topic, by_command = draw.choice(world.reachable_topics()), draw.random() < 0.5
    count = topic.partitions + 1
    world.note(f"{'the command' if by_command else 'a client'} adds a partition to {topic.name}, which gets records")
    if by_command:
        ended = world.run("topic", "set", topic.name, "--partitions", count, file=False)
        has_succeeded = ended.code == 0
    else:
        has_succeeded = clients.administer(world, lambda admin: admin.create_partitions([NewPartitions(topic.name, count)]))
    if has_partitions(world, topic.name, count, has_succeeded, "the request for a partition succeeds"):
        topic.partitions = count
        if (table := world.model.tables.get(topic.name)) and table.mode == "upsert":
            disturb(world, topic, ended if by_command else None)
    traffic(world, topic, draw)


@step("tables backup", 0.6, has_topics)
def delete_records(world, draw):
    topic = draw.choice(world.reachable_topics())
    starts = {partition: max(topic.starts[partition], round(draw.uniform(0.3, 1) * topic.end(partition))) for partition in range(topic.partitions)}
    world.note(f"delete the records of {topic.name} before {starts}")
    clients.administer(world, lambda admin: admin.delete_records([TopicPartition(topic.name, *place) for place in starts.items()]))
    for partition, start in starts.items():
        topic.starts[partition] = start
    world.model.may_have_gap |= bool(world.troubles)
    disturb(world, topic)


@step("tables backup", 0.6, has_topics, mixed=True)
def delete_topic(world, draw):
    topic, by_command = draw.choice(world.reachable_topics()), draw.random() < 0.5
    world.note(f"write to {topic.name}, which {'the command' if by_command else 'a client'} then deletes")
    traffic(world, topic, draw)
    if by_command:
        ended = world.run("topic", "delete", topic.name, "--yes")
        has_succeeded, topic.farewell = ended.code == 0, ended.error + ended.out
    else:
        has_succeeded = clients.administer(world, lambda admin: admin.delete_topics([topic.name]))
    if has_partitions(world, topic.name, None, has_succeeded, "the deletion succeeds"):
        world.model.delete(topic)
        world.model.may_have_gap = True
        disturb(world, topic, ended if by_command else None)


def disturb(world, topic, ended=None):
    """Notes that the table of a topic may be reported from now on, and whether a command has warned of it."""
    if table := world.model.tables.get(topic.name):
        table.is_disturbed = True
        table.is_excused |= ended is not None and "table" in (ended.error + ended.out).lower()
