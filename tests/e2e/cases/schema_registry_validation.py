"""`chronik.schema.validate`: the leader refuses a record whose id is not one of the topic's subject."""

import uuid

from confluent_kafka import KafkaError, TopicPartition
from harness import commands
from harness.context import equal, eventually
from harness.registry import breadth, case
from harness.schema_registry import TOPIC, Registry, avro, batch, framed, nodes_of, produce

INVALID_RECORD, NOT_ENOUGH_REPLICAS = 87, 19
VALUE_ID, KEY_ID = b"__value_schema_id", b"__key_schema_id"
VALIDATE = "chronik.schema.validate"


@case(fresh=True, only_chronik=True)
def records_need_a_schema_on_one_node(cx):
    check_validation(cx)


@breadth
@case(nodes=3, only_chronik=True)
def records_need_a_schema_on_three_nodes(cx):
    check_validation(cx)


def leader_of(cx, topic):
    return cx.cluster.leader(topic) if cx.nodes > 1 else cx.broker


def check_validation(cx):
    topic = cx.topic(configs={VALIDATE: "both"})
    leader = leader_of(cx, topic)
    registry = Registry(next((node for node in nodes_of(cx) if node is not leader), leader))

    def send(*records, **options):
        return produce(leader, topic, batch(records, **options))

    equal(send((None, framed(1), []))[0], INVALID_RECORD, "without a registry")
    value, key = registry.register(f"{topic}-value", avro("V", "a")), registry.register(f"{topic}-key", '"string"')
    foreign = registry.register("other-value", avro("Other", "a"))
    guid = b"\1" + uuid.UUID(registry("GET", f"/schemas/ids/{value}")["guid"]).bytes
    good = [
        (framed(key), framed(value, b"x" * 40), []),
        (None, None, [(VALUE_ID, framed(foreign))]),
        (framed(key), guid + b"\0", [(b"other", None), (b"", b"")]),
        (b"plain", b"plain", [(KEY_ID, framed(key, b"")), (VALUE_ID, guid)]),
        (None, b"", [(VALUE_ID, framed(foreign)), (VALUE_ID, framed(value, b""))]),
        (None, framed(value), [(VALUE_ID + b"_and_more_than_that", framed(foreign)), (VALUE_ID, None)]),
    ]
    bad = [
        ((None, framed(foreign), []), f"the schema id {foreign} in its value"),
        ((None, framed(key), []), f"the schema id {key} in its value"),
        ((framed(value), framed(value), []), f"the schema id {value} in its key"),
        ((None, framed(value), [(VALUE_ID, framed(foreign))]), f"the schema id {foreign} in its value"),
        ((None, b"\1" + bytes(16), []), f"the schema id {uuid.UUID(int=0)} in its value"),
        ((None, b"plain", []), "no schema id in its value"),
        ((None, framed(value)[:4], []), "no schema id in its value"),
        ((b"", None, []), "no schema id in its key"),
    ]
    mixed = [record for (refused, _), accepted in zip(bad, good * 2) for record in (accepted, refused)]
    # A field is cut at every place.
    for piece_bytes in (None, 1, 2, 3, 7, 23, 60):
        equal(send(*good, piece_bytes=piece_bytes), (0, {}), piece_bytes)
        code, messages = send(*mixed, piece_bytes=piece_bytes)
        equal((code, list(messages)), (INVALID_RECORD, list(range(1, len(mixed), 2))), piece_bytes)
        for (index, message), (_, cause) in zip(messages.items(), bad):
            assert message.startswith(f"record {index} has {cause}"), message
    consumer = cx.consumer()
    equal(consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=30)[1], 7 * len(good))
    consumer.close()

    # A new version is accepted at once, and a deleted one soon refused.
    for count in range(2, 8):
        newest = registry.register(f"{topic}-value", avro("V", *"abcdefg"[:count]))
        equal(send((None, framed(newest), []))[0], 0)
    registry("DELETE", f"/subjects/{topic}-value/versions/latest")
    eventually(lambda: send((None, framed(newest), []))[0] == INVALID_RECORD, "the deleted version is refused")

    # Large batches are checked on another thread, as are those that the topic compresses again.
    for codec, stored, size in [("gzip", "producer", 10), ("zstd", "producer", 600_000), ("lz4", "zstd", 10)]:
        packed = cx.topic(configs={VALIDATE: "true", "compression.type": stored})
        producer = cx.producer(compression_type=codec, linger_ms=60_000, batch_size=10**7, message_max_bytes=10**7)
        producer.list_topics(packed, timeout=30)
        equal(registry.register(f"{packed}-value", avro("V", "a")), value)
        equal(delivered(producer, packed, [value] * 4, size), [None] * 4, codec)
        errors = delivered(producer, packed, [value, value, foreign, value], size)
        equal(errors[2], KafkaError.INVALID_RECORD, codec)

    commands.run(cx, "topic", "set", topic, f"{VALIDATE}=key")
    eventually(lambda: send((framed(key), b"plain", []))[0] == 0, "only keys are checked")
    equal(send((b"plain", None, []))[0], INVALID_RECORD)
    commands.run(cx, "topic", "set", topic, f"{VALIDATE}=false")
    eventually(lambda: send((b"plain", b"plain", []))[0] == 0, "nothing is checked")


def delivered(producer, topic, ids, size):
    """Returns the error code of each record."""
    errors = {}
    for index, schema_id in enumerate(ids):

        def note(error, _, index=index):
            errors[index] = error and error.code()

        producer.produce(topic, framed(schema_id, b"x" * size), partition=0, on_delivery=note)
    equal(producer.flush(60), 0)
    return [errors[index] for index in range(len(ids))]


@breadth
@case({"default.replication.factor": "1", "min.insync.replicas": "1"}, nodes=3, only_chronik=True, timeout_s=200)
def an_unknown_id_is_not_refused_for_good_while_the_registry_is_away(cx):
    topics = [cx.topic(configs={VALIDATE: "true"}) for _ in range(3)]
    for topic in topics:
        Registry(cx.cluster[1]).register(f"{topic}-value", avro("V", "a"))
    owner = cx.cluster.leader(TOPIC)
    topic = next(topic for topic in topics if cx.cluster.leader(topic) is not owner)
    leader = cx.cluster.leader(topic)

    def send(value):
        return produce(leader, topic, batch([(None, value, [])]))[0]

    equal(send(framed(1)), 0)
    owner.stop()
    equal([send(framed(1)), send(framed(2)), send(b"plain")], [0, NOT_ENOUGH_REPLICAS, INVALID_RECORD])
    owner.start()
    eventually(lambda: send(framed(2)) == INVALID_RECORD, "the registry is back")
