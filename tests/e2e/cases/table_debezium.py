"""A PostgreSQL table, changed through Debezium, equals its upsert table."""

import json
import os
from datetime import date, datetime
from decimal import Decimal

from harness.applications import Application
from harness.broker import free_port
from harness.context import equal
from harness.postgresql import DATABASE, USER, PostgreSql
from harness.registry import breadth, case, needs
from harness.schema_registry import CONVERTER, CONVERTER_JARS
from harness.schemas import Shell
from harness.table_readers import Readers
from harness.tables import status

JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter"
UPSERT = {"chronik.table": "upsert", "chronik.table.unwrap": "debezium", "chronik.table.interval.ms": "1000"}
CREATE = """
CREATE TYPE stage AS ENUM ('new', 'paid');
CREATE TABLE orders (id int PRIMARY KEY, item text, count int, price numeric(9, 2), exact numeric, weight float8, is_gift bool, stage stage,
  due date, opens time, placed timestamp, paid timestamptz, token uuid, extra jsonb, tags text[], photo bytea, note text);
ALTER TABLE orders REPLICA IDENTITY FULL;
CREATE PUBLICATION dbz_publication FOR TABLE orders;
"""
INSERT = """
INSERT INTO orders SELECT n, 'größe ' || n, n, n * -1.25, n / 7.0, n / 3.0, n % 2 = 0, 'new', date '1969-12-01' + n, time '00:00:00.000001' + n * interval '1 s',
  timestamp '1969-12-31 23:59:59.123456' + n * interval '1 h', timestamptz '2026-12-20 10:00:00.5+02' + n * interval '1 min', md5(n::text)::uuid,
  jsonb_build_object('n', n), ARRAY['a', NULL, n::text], decode(md5(n::text), 'hex') FROM generate_series({}, {}) n;
"""
CHANGES = [
    INSERT.format(201, 400)
    + """UPDATE orders SET stage = 'paid', price = price * 2, count = NULL WHERE id % 3 = 0; DELETE FROM orders WHERE id % 5 = 0;
    UPDATE orders SET id = id + 1000 WHERE id % 7 = 0; INSERT INTO orders (id) VALUES (5); BEGIN; DELETE FROM orders; ROLLBACK;
    UPDATE orders SET note = (SELECT string_agg(md5(n::text), '') FROM generate_series(1, 1000) n) WHERE id = 2;""",
    """ALTER TABLE orders ADD coupon text, ALTER count TYPE bigint, ALTER price TYPE numeric(24, 2);
    UPDATE orders SET coupon = 'WINTER', count = 5000000000, price = 1e20 WHERE id % 2 = 0; DELETE FROM orders WHERE id % 11 = 0;""",
]
# The values of a column, from PostgreSQL's JSON.
PARSERS = {
    # Debezium sends it without trailing zeros.
    "exact": lambda number: f"{Decimal(number).normalize():f}",
    "weight": float,
    "due": date.fromisoformat,
    "placed": datetime.fromisoformat,
    "paid": datetime.fromisoformat,
    "extra": json.dumps,
    "photo": lambda text: bytes.fromhex(text[2:]),
}


@breadth
@needs("debezium", "postgresql")
@case(fresh=True, only_chronik=True, timeout_s=900)
def a_postgresql_table_equals_its_upsert_table(cx):
    database = PostgreSql(cx)
    database.sql(CREATE + INSERT.format(1, 200))
    converters = {
        "json": {"": JSON_CONVERTER},
        "avro": {"": CONVERTER, ".schema.registry.url": Shell(cx).url()},
    }
    Shell(cx).call("PUT", "/config", {"compatibility": "NONE"})
    topics = [cx.topic(name=f"{name}.public.orders", partitions=3, configs=UPSERT) for name in converters]
    connect = start_connect(cx, database, converters)
    compare(cx, connect, database, topics)
    for change in CHANGES:
        # The writer has to find the rows of the keys in the files again.
        cx.broker.kill()
        database.sql(change)
        cx.broker.start()
        compare(cx, connect, database, topics)


@breadth
@needs("debezium", "postgresql")
@case(fresh=True, only_chronik=True, timeout_s=900)
def a_renamed_primary_key_stops_the_table_of_flattened_rows(cx):
    database = PostgreSql(cx)
    database.sql("CREATE TABLE orders (id int PRIMARY KEY, item text); CREATE PUBLICATION dbz_publication FOR TABLE orders;")
    database.sql("INSERT INTO orders VALUES (1, 'tea'), (2, 'jam')")
    converters = {"typed": {"": JSON_CONVERTER}, "plain": {"": JSON_CONVERTER, ".schemas.enable": "false"}}
    topics = [cx.topic(name=f"{name}.public.orders", configs=UPSERT | {"chronik.table.unwrap": "none"}) for name in converters]
    flatten = {"transforms": "flat", "transforms.flat.type": "io.debezium.transforms.ExtractNewRecordState"}
    connect = start_connect(cx, database, converters, flatten)

    def until(**wanted):
        connect.until(lambda: all(wanted.items() <= status(cx.broker, topic).items() for topic in topics), f"the tables have {wanted}")

    until(rows=2)
    database.sql("INSERT INTO orders VALUES (3, 'oil')")
    until(rows=3, state="running", reason=None)
    database.sql("ALTER TABLE orders RENAME id TO order_id; UPDATE orders SET item = 'rum'")
    until(rows=3, state="stopped")


def start_connect(cx, database, converters, further_config=None):
    plugins = cx.directory / "plugins"
    plugins.mkdir()
    (plugins / "debezium").symlink_to(os.environ["E2E_DEBEZIUM"])
    worker = {
        "bootstrap.servers": cx.bootstrap,
        "listeners": f"http://127.0.0.1:{free_port()}",
        "plugin.path": plugins,
        "plugin.discovery": "service_load",
        "offset.storage.file.filename": cx.directory / "offsets",
        "key.converter": JSON_CONVERTER,
        "key.converter.schemas.enable": "false",
        "value.converter": JSON_CONVERTER,
    }
    files = [cx.directory / f"{name}.json" for name in converters]
    for file, (name, converter) in zip(files, converters.items(), strict=True):
        config = {"connector.class": "io.debezium.connector.postgresql.PostgresConnector", "plugin.name": "pgoutput", "topic.prefix": name, "slot.name": name}
        config |= {"database.hostname": "127.0.0.1", "database.port": str(database.port), "database.user": USER, "database.dbname": DATABASE}
        # One connector deletes by its events alone.
        config |= {"tombstones.on.delete": str(name == "avro"), **{f"value.converter{key}": value for key, value in converter.items()}}
        file.write_text(json.dumps({"name": name, "config": config | (further_config or {})}))
    return Application(cx, "connect", "org.apache.kafka.connect.cli.ConnectStandalone", worker, *files, drivers=CONVERTER_JARS)


def compare(cx, connect, database, topics):
    from pyiceberg.exceptions import NoSuchTableError

    rows = json.loads(database.sql("SELECT json_agg(orders ORDER BY id) FROM orders"), parse_float=Decimal)
    expected = [{name: PARSERS[name](value) if name in PARSERS else value for name, value in row.items() if value is not None} for row in rows]
    readers = Readers.of(cx.broker)

    def read(reader, topic):
        try:
            found = reader(topic)
        except NoSuchTableError:
            return []
        equal([row["_error"] for row in found if row["_error"]], [], "bad rows")
        found = [{name: value for name, value in row.items() if value is not None and not name.startswith("_")} for row in found]
        return sorted(found, key=lambda row: row["id"])

    for topic in topics:
        try:
            connect.until(lambda topic=topic: read(readers.pyiceberg, topic) == expected, f"the table of {topic} equals its source")
        finally:
            found = read(readers.duckdb, topic)
            equal([pair for pair in zip(found, expected, strict=False) if pair[0] != pair[1]][:1], [], topic)
            equal(len(found), len(expected), topic)
