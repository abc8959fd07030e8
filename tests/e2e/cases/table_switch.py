"""A table takes the records of its last interval before it is switched off."""

import json
from pathlib import Path

from confluent_kafka.admin import ConfigResource
from harness import commands
from harness.context import equal, eventually
from harness.registry import case
from harness.status import wait_for_problem
from harness.tables import WAIT_S, rebuild, resume, send, single_node, status, switch_off, until
from harness.topics import delete_before

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}
HOURLY = {"chronik.table": "append", "chronik.table.interval.ms": "3600000"}


@case(**OWN)
def a_table_has_the_records_from_before_it_was_switched_off(cx):
    node = single_node(cx)

    def replace_configs(topic):
        for altered in cx.admin().alter_configs([ConfigResource("topic", topic, set_config={"retention.ms": "-1"})]).values():
            altered.result(WAIT_S)

    for turn_off in (
        lambda topic: commands.run(cx, "topic", "set", topic, "chronik.table=none"),
        lambda topic: commands.run(cx, "topic", "set", topic, "--unset", "chronik.table"),
        replace_configs,
    ):
        topic = cx.topic()
        send(cx, topic, [(None, "first")])
        commands.run(cx, "topic", "set", topic, *(f"{name}={value}" for name, value in HOURLY.items()))
        until(node, topic, rows=1)
        send(cx, topic, [(None, "later")] * 9)
        turn_off(topic)
        equal(until(node, topic, state="off")["rows"], 10)


@case(**OWN)
def a_table_that_could_not_catch_up_reports_the_deletion_of_its_topic(cx):
    node = single_node(cx, url=f"file://{cx.directory.resolve() / 'missing'}")
    send(cx, topic := cx.topic(configs=HOURLY), [(None, "value")] * 3)
    until(node, topic, state="waiting")
    commands.run(cx, "topic", "set", topic, "chronik.table=none")
    assert "lacks records" in commands.run(cx, "topic", "delete", topic, "--yes").error
    until(node, topic, missed_offsets=3)
    wait_for_problem(cx, "INCOMPLETE_TABLES")
    resume(node, topic)
    send(cx, cx.topic(name=topic), [(None, "of a namesake")])
    assert "lacks records" not in commands.run(cx, "topic", "delete", topic, "--yes").error


@case(**OWN)
def a_deletion_does_not_claim_files_that_the_store_does_not_show(cx):
    (lake := cx.directory.resolve() / "lake").mkdir()
    node = single_node(cx, url=f"file://{lake}")
    send(cx, topic := cx.topic(configs=HOURLY | {"chronik.table.interval.ms": "50"}), [(None, "value")])
    location = until(node, topic, rows=1)["location"]
    commands.run(cx, "topic", "set", topic, "chronik.table=none")
    node.stop()
    lake.rename(lake.with_name("unmounted"))
    lake.mkdir()
    node.start()
    deletion = commands.run(cx, "table", "delete", topic, "--yes", "--http", f"127.0.0.1:{node.http_port}")
    assert "files kept" in deletion.out and location in deletion.error, deletion


@case(**OWN)
def a_table_names_a_path_that_a_reader_would_cut(cx):
    node = cx.use(cx.new_broker("C#")).start()
    send(cx, topic := cx.topic(configs=HOURLY | {"chronik.table.interval.ms": "50"}), [(None, "value")])
    assert "cuts the location at `#`" in until(node, topic, state="running", rows=1)["reason"]


@case(**OWN)
def the_hint_of_a_table_without_a_writer_is_repaired(cx):
    node = single_node(cx)
    send(cx, topic := cx.topic(configs=HOURLY | {"chronik.table.interval.ms": "50"}), [(None, "value")])
    until(node, topic, rows=1)
    commands.run(cx, "topic", "set", topic, "chronik.table=none")
    newest = Path(until(node, topic, state="off")["metadata_location"].removeprefix("file://"))
    (hint := newest.with_name("version-hint.text")).write_text("1")
    eventually(lambda: f"v{hint.read_text()}.metadata.json" == newest.name, "readers find the last commit by the location", WAIT_S)


@case(**OWN)
def a_table_that_is_off_says_that_its_rows_do_not_expire(cx):
    node, topic = single_node(cx), cx.topic(configs=HOURLY | {"chronik.table.interval.ms": "50", "chronik.table.retention.ms": "86400000"})
    send(cx, topic, [(None, "value")])
    until(node, topic, rows=1, reason=None)
    commands.run(cx, "topic", "set", topic, "chronik.table=none")
    assert "no row expires" in until(node, topic, state="off")["reason"]
    commands.run(cx, "topic", "set", topic, "chronik.table=upsert")
    assert "may outlast chronik.table.retention.ms" in until(node, topic, state="waiting")["reason"]


@case(**OWN)
def a_table_that_is_off_counts_the_offsets_that_it_lacks(cx):
    node, topic = single_node(cx), cx.topic(configs=HOURLY | {"chronik.table.interval.ms": "50"})
    send(cx, topic, [(None, "value")])
    until(node, topic, rows=1)
    producer = cx.producer(transactional_id="open")
    producer.init_transactions(WAIT_S)
    producer.begin_transaction()
    producer.produce(topic, "open")
    equal(producer.flush(WAIT_S), 0)
    send(cx, topic, [(None, "behind it")])
    commands.run(cx, "topic", "set", topic, "chronik.table=none")
    until(node, topic, state="off")
    eventually(lambda: "lacks the last offsets of its topic (2)" in (status(node, topic)["reason"] or ""), "the table counts them", WAIT_S)


@case(**OWN)
def a_replacement_of_the_configs_keeps_the_key_scope_of_a_grown_topic(cx):
    configs = {"chronik.table": "upsert", "chronik.table.interval.ms": "50"}
    node, topic = single_node(cx), cx.topic(configs=configs)
    send(cx, topic, [("key", "old")])
    until(node, topic, rows=1)
    commands.run(cx, "topic", "set", topic, "--partitions", "2")
    for altered in cx.admin().alter_configs([ConfigResource("topic", topic, set_config=configs)]).values():
        altered.result(WAIT_S)
    assert "key.scope" in commands.run(cx, "topic", "describe", topic).out
    send(cx, topic, [("key", "new"), ("other", "new")], partition=1)
    equal(until(node, topic, state="running", behind_offsets=0)["rows"], 2)
    commands.run(cx, "topic", "set", topic, "--unset", "chronik.table.key.scope")
    assert "key.scope" not in commands.run(cx, "topic", "describe", topic).out


@case(**OWN)
def a_rebuild_counts_the_rows_that_deletions_may_cost_an_upsert_table(cx):
    node, topic = single_node(cx), cx.topic(configs={"chronik.table": "upsert", "chronik.table.interval.ms": "50"})
    send(cx, topic, [(key, "value") for key in "abczzzzz"])
    until(node, topic, rows=4, behind_offsets=0)
    delete_before(cx, topic, 3)
    assert "may cost 3 rows" in rebuild(cx, topic).error


@case(**OWN)
def a_table_names_its_flaws_also_while_it_waits_or_is_off(cx):
    node = single_node(cx)
    topic = cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50"})
    for rows, (kind, price) in enumerate([("int32", 10), ("double", 20.5)], 1):
        schema = {"type": "struct", "fields": [{"field": "price", "type": kind}]}
        send(cx, topic, [(None, json.dumps({"schema": schema, "payload": {"price": price}}))])
        found = until(node, topic, rows=rows)
    file = next(Path(found["location"].removeprefix("file://")).rglob("*.parquet"))
    away = file.rename(cx.directory / "away")
    assert "two columns" in until(node, topic, state="waiting")["reason"]
    away.rename(file)
    until(node, topic, state="running")
    switch_off(node, topic)
    assert "two columns" in status(node, topic)["reason"]


@case(**OWN)
def a_rebuild_offers_no_old_table_that_is_gone(cx):
    node = single_node(cx)
    send(cx, topic := cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50"}), [(None, "value")])
    Path(until(node, topic, rows=1)["location"].removeprefix("file://")).rename(cx.directory / "away")
    eventually(lambda: status(node, topic)["state"] != "running", "the table misses its files", WAIT_S)
    said = rebuild(cx, topic).error
    assert "its rows may be gone" in said and "stay as they are" not in said, said
