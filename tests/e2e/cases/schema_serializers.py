"""Real serializers write and read each format with a reference and two versions, on one node and on three."""

import json
import os
import subprocess
from pathlib import Path

from harness.applications import read_committed
from harness.context import equal
from harness.registry import breadth, case
from harness.schemas import Shell, record

OLD, NEW = {"price": {"cents": 250}}, {"price": {"cents": 75}, "note": "für dich"}
BY_COMMAND = {"price": {"cents": 1}, "note": "by hand"}


@case(fresh=True, only_chronik=True)
def confluent_kafka_python_on_one_node(cx):
    python(Shell(cx))


@case(fresh=True, only_chronik=True)
def kafkajs_on_one_node(cx):
    kafkajs(Shell(cx))


@breadth
@case(nodes=3, only_chronik=True)
def both_clients_on_three_nodes(cx):
    python(Shell(cx))
    kafkajs(Shell(cx))


def python(shell):
    from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
    from confluent_kafka.schema_registry.error import SchemaRegistryError
    from confluent_kafka.serialization import MessageField, SerializationContext

    def client():
        """Has an empty cache, and uses the next node."""
        return SchemaRegistryClient({"url": shell.url()})

    for kind in (Avro, Protobuf, JsonSchema):
        topic, producer, serde = shell.cx.topic(), shell.cx.producer(), kind(client())

        def context(headers, topic=topic):
            return SerializationContext(topic, MessageField.VALUE, headers)

        for version, value, settings in ((0, OLD, {}), (1, NEW, {}), (1, NEW, {"schema.id.serializer": header_schema_id_serializer})):
            headers = []
            data = serde.write(client(), version, value, context(headers), settings)
            equal(len(headers), len(settings), "the id is in a header")
            producer.produce(topic, data, headers=headers)
        equal(producer.flush(60), 0)
        try:
            serde.write(client(), 2, {"price": 1}, context([]), {})
            raise AssertionError(f"{kind.__name__}: an incompatible schema was registered")
        except SchemaRegistryError as error:
            equal(error.http_status_code, 409, error)
        equal(client().get_versions(f"{topic}-value"), [1, 2])
        equal(len(client().get_latest_version(f"{topic}-value").schema.references), 1)

        shell.run("produce", topic, "--encode", "-v", json.dumps(BY_COMMAND))
        equal(shell.values(topic), [OLD, NEW, NEW, BY_COMMAND], f"{kind.__name__}, decoded by the command")
        read = [serde.read(client(), message.value(), context(message.headers())) for message in read_committed(shell.cx, topic, 1)]
        equal(read, [serde.evolved, NEW, NEW, BY_COMMAND], f"{kind.__name__}, read with the second version")


class Avro:
    evolved = OLD | {"note": "none"}

    def __init__(self, client):
        from confluent_kafka.schema_registry import Schema, SchemaReference

        client.register_schema("money.avsc", Schema(json.dumps(record({"name": "cents", "type": "long"}, name="Money")), "AVRO"))
        price, note = {"name": "price", "type": "shop.Money"}, {"name": "note", "type": "string", "default": "none"}
        versions = [record(price), record(price, note), record({**price, "type": "int"})]
        self.schemas = [Schema(json.dumps(version), "AVRO", [SchemaReference("shop.Money", "money.avsc", 1)]) for version in versions]

    def write(self, client, version, value, context, settings):
        from confluent_kafka.schema_registry.avro import AvroSerializer

        return AvroSerializer(client, self.schemas[version], conf=settings)(value, context)

    def read(self, client, data, context):
        from confluent_kafka.schema_registry.avro import AvroDeserializer

        return AvroDeserializer(client, self.schemas[1])(data, context)


class JsonSchema:
    evolved = OLD

    def __init__(self, client):
        from confluent_kafka.schema_registry import Schema, SchemaReference

        def closed(**properties):
            return json.dumps({"title": "T", "type": "object", "properties": properties, "additionalProperties": False})

        client.register_schema("money.json", Schema(closed(cents={"type": "integer"}), "JSON"))
        price = {"$ref": "money.json"}
        versions = [closed(price=price), closed(price=price, note={"type": "string"}), closed(price={"type": "integer"})]
        self.schemas = [Schema(version, "JSON", [SchemaReference("money.json", "money.json", 1)]) for version in versions]

    def write(self, client, version, value, context, settings):
        from confluent_kafka.schema_registry.json_schema import JSONSerializer

        return JSONSerializer(self.schemas[version], client, conf=settings)(value, context)

    def read(self, client, data, context):
        from confluent_kafka.schema_registry.json_schema import JSONDeserializer

        return JSONDeserializer(self.schemas[1], schema_registry_client=client)(data, context)


class Protobuf:
    """The serializer registers the imported file itself, and sends descriptors in the place of texts."""

    evolved = OLD

    def __init__(self, _client):
        from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format

        def field(name, number, kind):
            return f'field {{ name: "{name}" number: {number} label: LABEL_OPTIONAL {kind} }}'

        def message_class(*fields):
            pool = descriptor_pool.DescriptorPool()
            for text in (
                f'name: "money.proto" message_type {{ name: "Money" {field("cents", 1, "type: TYPE_INT32")} }}',
                f'name: "order.proto" dependency: "money.proto" message_type {{ name: "Order" {" ".join(fields)} }}',
            ):
                file = text_format.Parse(f'package: "shop" syntax: "proto3" {text}', descriptor_pb2.FileDescriptorProto())
                pool.AddSerializedFile(file.SerializeToString())
            return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))

        price, note = field("price", 1, 'type: TYPE_MESSAGE type_name: ".shop.Money"'), field("note", 2, "type: TYPE_STRING")
        self.classes = [message_class(price), message_class(price, note), message_class(field("price", 1, "type: TYPE_INT32"))]

    def write(self, client, version, value, context, settings):
        from confluent_kafka.schema_registry.protobuf import ProtobufSerializer

        return ProtobufSerializer(self.classes[version], client, settings)(self.classes[version](**value), context)

    def read(self, client, data, context):
        from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer
        from google.protobuf.json_format import MessageToDict

        return MessageToDict(ProtobufDeserializer(self.classes[1], {}, client)(data, context))


def kafkajs(shell):
    cx, prefix = shell.cx, shell.cx.name()
    topics = [cx.topic(name=f"{prefix}-{kind}") for kind in ("avro", "protobuf", "json")]
    script = Path(__file__).resolve().parents[2] / "node/schemas.js"
    environment = {**os.environ, "NODE_PATH": os.environ["E2E_NODE_MODULES"]}
    command = ["node", script, cx.bootstrap, shell.url(), prefix]
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=100, check=False)
    equal(done.returncode, 0, done.stderr)
    read = [json.loads(line) for line in done.stdout.splitlines()]
    for topic in topics:
        equal([value for name, value in read if name == topic], [OLD, NEW], topic)
    # This client leaves the message indexes out of a Protobuf record, so only the same client can read it.
    for topic in (topics[0], topics[2]):
        equal(shell.values(topic), [OLD, NEW], f"{topic}, decoded by the command")
