"""Backups and restores take a topic that ACLs hide from their user for unknown, and not for absent."""

from harness import commands
from harness.backups import Backups, destroy
from harness.commands import INCOMPLETE, REFUSED
from harness.configs import config_values
from harness.context import equal
from harness.records import produce_all
from harness.registry import case
from harness.schema_registry import TOPIC, Registry, avro, framed
from harness.security import Security
from harness.store import Directory


def secure(cx):
    cx.broker.stop()
    Security(cx).attach(cx.broker, acl={"enabled": True, "allow_everyone_if_no_acl_found": True})
    cx.broker.start()
    return Backups(cx, Directory(cx))


def hide(cx, topic):
    commands.run(cx, "acl", "add", "--user", "ANONYMOUS", "--deny", "--operation", "All", "--topic", topic)


@case(fresh=True, only_chronik=True)
def a_hidden_registry_is_neither_saved_nor_compared_in_silence(cx):
    schema_id = Registry(cx.broker).register("orders", avro("Order", "a"))
    backups, topic = secure(cx), cx.topic(configs={"chronik.table": "append"})
    produce_all(cx.producer(), topic, [(None, framed(schema_id))])
    create = ("create", topic, "--skip", "users")
    whole = backups(*create)["backup"]
    hide(cx, TOPIC)
    assert "stays off until" in backups.run("restore", topic, "--prefix", "old.", "--dry-run").error
    [line] = backups("restore", topic, "--prefix", "old.", code=INCOMPLETE)["lacks"]
    assert "cannot be compared" in line and config_values(cx, "topic", f"old.{topic}").get("chronik.table") != "append", line
    assert "skips the schemas" in backups.run(*create).error
    backups.run("delete", "--keep", "1", "--yes")
    equal(whole in backups.run("list").out, True, "the backup with the schemas is kept")


@case(fresh=True, only_chronik=True)
def restored_acls_open_no_hidden_topic_unasked(cx):
    backups, topic = secure(cx), cx.topic()
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Read", "--topic", "pay", "--prefixed")
    backups("create", topic, "--skip", "users")
    destroy(cx, [cx.broker])
    cx.broker.start()
    hide(cx, cx.topic(name="payroll"))
    assert "--allow-wider-access" in backups.run("restore", topic, "--include", "acls", code=REFUSED).error
