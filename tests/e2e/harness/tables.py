"""A topic with a table, the rows that it must have, and another program that changes it."""

import io
import json
import os
import random
import uuid
from pathlib import Path

import fastavro

from harness import backups, commands, http, transactions
from harness.api import Api
from harness.context import equal, eventually
from harness.schema_registry import Registry, framed
from harness.table_readers import Readers

WAIT_S = 120
PLACEHOLDER = "__debezium_unavailable_value"
# The second version adds a field, and the third widens one.
NOTE = {"name": "note", "type": ["null", "string"], "default": None}
VERSIONS = [[{"name": "n", "type": "int"}], [{"name": "n", "type": "int"}, NOTE], [{"name": "n", "type": "long"}, NOTE]]


def status(node, topic):
    return next((table for table in Api(node).items("/tables", q=topic) if table["topic"] == topic), {})


def until(node, topic, timeout_s=WAIT_S, **wanted):
    """Returns the status once it has these values."""
    return eventually(lambda: wanted.items() <= (found := status(node, topic)).items() and found, lambda: f"{wanted} in {status(node, topic)}", timeout_s)


def until_complete(node, topic):
    return until(node, topic, state="running", behind_offsets=0)


def body(value):
    schema = {"type": "struct", "fields": [{"field": "body", "type": "string", "optional": True}]}
    return json.dumps({"schema": schema, "payload": {"body": value}})


def send(cx, topic, records, **options):
    """Uses a new producer, which knows all partitions."""
    producer = cx.producer()
    for key, value in records:
        producer.produce(topic, value, key, **options)
    equal(producer.flush(WAIT_S), 0)


def configure(node, topic, configs):
    Api(node).patch(f"/topics/{topic}", {"configs": configs})


def switch_off(node, topic):
    configure(node, topic, {"chronik.table": "none"})
    # No turn is under way after it.
    node.stop()
    node.start()


def resume(node, topic):
    equal(Api(node).send("POST", f"/tables/{topic}:resume").status, 204)


def rebuild(cx, topic):
    return commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{cx.broker.http_port}")


def delete(node, topic):
    """Switches a table off, and waits until it is deleted."""
    Api(node).patch(f"/topics/{topic}", {"configs": {"chronik.table": "none"}})
    equal(Api(node).send("DELETE", f"/tables/{topic}").status, 204)
    eventually(lambda: not status(node, topic), "the table is deleted", WAIT_S)


def refused_rebuild(cx, topic):
    """Returns the refusal on one line."""
    refused = commands.run(cx, "table", "rebuild", topic, "--yes", "--http", f"127.0.0.1:{cx.broker.http_port}", code=commands.REFUSED)
    return " ".join(refused.error.split())


def table_problems(cx):
    """Returns the lines of `cluster status` about tables."""
    problems = commands.document(cx, "cluster", "status", code=None)["problems"]
    return [line for problem in problems if problem["code"] == "INCOMPLETE_TABLES" for line in problem["examples"]]


def single_node(cx, store=None, **keys):
    """Starts a node with these keys of `[tables]`."""
    node = cx.use(cx.new_broker("node"))
    node.tables["tables"] = keys
    if store:
        store.attach(node)
    return node.start()


class TableTopic:
    """Its random records have few keys and three schemas. Some are bad, some tombstones, and some aborted."""

    def __init__(self, cx, node, mode, partitions=3, configs=None, s3=None):
        self.cx, self.node, self.mode, self.partitions, self.s3 = cx, node, mode, partitions, s3
        self.name = cx.topic(partitions, {"chronik.table": mode, "chronik.table.interval.ms": "50", **(configs or {})}, name=mode)
        self.random, self.schemas, self.producer = random.Random(mode), [], None
        # For each sent value: `n`, `note`, and the bytes of a bad record.
        self.columns = {None: (None, None, None)}
        self.evolve()

    def evolve(self):
        if len(self.schemas) < len(VERSIONS):
            schema = {"type": "record", "name": "Event", "fields": VERSIONS[len(self.schemas)]}
            self.schemas.append((Registry(self.node).register(f"{self.name}-value", json.dumps(schema)), schema))

    def send(self, count=30, producer=None):
        if self.producer is None:
            self.producer = self.cx.producer(enable_idempotence=True, compression_type="lz4", reconnect_backoff_max_ms=200)
        producer, failures = self.producer if producer is None else producer, []
        for index in range(count):
            producer.produce(
                self.name, self.value(), b"%d" % self.random.randrange(40), index % self.partitions, on_delivery=lambda error, _: failures.append(error)
            )
        equal((producer.flush(WAIT_S), set(failures)), (0, {None}))
        return self

    def transact(self):
        """Aborts one transaction, and commits one."""
        producer = transactions.producer(self.cx, self.name)
        for end in (producer.abort_transaction, producer.commit_transaction):
            producer.begin_transaction()
            self.send(producer=producer)
            end(WAIT_S)
        # The next producer of this id starts once all markers are written.
        transactions.producer(self.cx, self.name)
        return self

    def value(self):
        (schema_id, schema), number, kind = self.random.choice(self.schemas), len(self.columns), self.random.randrange(12)
        if kind == 0:
            return None
        note, encoded = f"note {number}" if len(schema["fields"]) > 1 else None, io.BytesIO()
        fastavro.schemaless_writer(encoded, schema, {"n": number, "note": note})
        value = framed(999_999 if kind == 1 else schema_id, encoded.getvalue())
        self.columns[value] = (None, None, value) if kind == 1 else (number, note, None)
        return value

    def consumed(self):
        """Returns the rows for the records that a read_committed consumer gets."""
        records = [record[:4] for record in backups.records(self.cx, self.name, self.partitions)]
        if self.mode == "upsert":
            records = [record for record in {(record[0], record[2]): record for record in records}.values() if record[3] is not None]
        return sorted((partition, offset, key, *self.columns[value]) for partition, offset, key, value in records)

    def check(self, wanted=None, readers=("pyiceberg", "duckdb")):
        """Compares the readers and the status with `wanted`, or with a consumer. Returns the rows."""
        found, wanted = self.until_complete(), self.consumed() if wanted is None else wanted
        for reader in readers:
            rows = getattr(Readers.of(self.node, s3=self.s3), reader)(self.name)
            equal(
                sorted((tuple(map(row.get, ("_partition_id", "_offset", "_key", "n", "note", "_raw"))) for row in rows), key=repr),
                sorted(wanted, key=repr),
                f"{self.name} in {reader}",
            )
        equal((found["rows"], found["bad_rows"]), (len(wanted), sum(row[-1] is not None for row in wanted)), self.name)
        return wanted

    def until(self, **wanted):
        return until(self.node, self.name, **wanted)

    def until_complete(self):
        return until_complete(self.node, self.name)

    def until_swept(self):
        """Waits for the last sweep of an idle table whose snapshots are kept for a second. An earlier query may lose its files."""

        def is_swept():
            metadata = http.document(self.node, f"/iceberg/v1/namespaces/topics/tables/{self.name}")[1]["metadata"]
            progress = json.loads(metadata["properties"]["chronik.progress"])
            return progress["swept_ms"] > progress["changed_ms"] + 1000

        self.until_complete()
        eventually(is_swept, "the last sweep has begun", WAIT_S)

    def configure(self, configs):
        Api(self.node).patch(f"/topics/{self.name}", {"configs": configs})

    def command(self, verb):
        equal(Api(self.node).send("POST", f"/tables/{self.name}:{verb}").status, 204)

    def directory(self):
        return Path(self.until()["location"].removeprefix("file://"))

    def change(self, action):
        """Passes PyIceberg's table to `action`, until its commit does not conflict with one of the writer."""

        def attempt():
            try:
                action(DirectoryCatalog(self.directory()).load())
            except FileExistsError, FileNotFoundError:
                return False
            return True

        eventually(attempt, "the other program commits", WAIT_S)


class DirectoryCatalog:
    """Lets PyIceberg commit to a table in a directory, as Iceberg's Hadoop tables do."""

    def __init__(self, directory):
        self.directory = directory / "metadata"
        self.version = max(int(path.name[1:].split(".")[0]) for path in self.directory.glob("v*.metadata.json"))

    def load(self):
        from pyiceberg.table import StaticTable, Table

        read = StaticTable.from_metadata(f"file://{self.directory}/v{self.version}.metadata.json")
        return Table(("topics", "other"), read.metadata, read.metadata_location, read.io, self)

    def commit_table(self, table, _requirements, updates):
        from pyiceberg.table import CommitTableResponse
        from pyiceberg.table.update import update_table_metadata

        metadata, staged = update_table_metadata(table.metadata, updates), self.directory / uuid.uuid4().hex
        staged.write_text(metadata.model_dump_json())
        os.link(staged, path := self.directory / f"v{self.version + 1}.metadata.json")
        staged.unlink()
        return CommitTableResponse(metadata=metadata, metadata_location=f"file://{path}")

    def supports_server_side_planning(self):
        return False

    def _delete_old_metadata(self, *_):
        """The writer does that."""
