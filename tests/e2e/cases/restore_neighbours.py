"""A command that chooses one backup names what the other backups of the store have."""

import shutil
import time

from harness import commands
from harness.backups import Backups, commit, destroy, fill, run_as
from harness.commands import INCOMPLETE
from harness.context import equal
from harness.journal import Journal, produce_lines
from harness.registry import breadth, case
from harness.security import ADMIN, start_secured
from harness.store import Directory
from harness.tables import send

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}


def now_ms():
    return time.time_ns() // 10**6


def save(cx, backups, topic, *selection):
    produce_lines(cx, cx.topic(1, name=topic), "record")
    return backups("create", *selection)["backup"]


@case(**OWN)
def each_job_is_named_and_verified(cx):
    backups = Backups(cx, Directory(cx))
    first = save(cx, backups, "orders", "orders")
    [chunk] = backups.chunks()
    second = save(cx, backups, "logs", "logs")
    [line] = backups("restore", "--prefix", "all.", code=INCOMPLETE)["lacks"]
    assert "`orders`" in line and f"--backup {first}" in line, line
    backups("restore", "--prefix", "one.", "--backup", second)
    backups("restore", "--prefix", "named.", "logs")
    equal(backups("verify")["further_backups"], [first])
    next(cx.directory.glob(f"**/{chunk}")).unlink()
    equal(len(backups("verify", code=1)["damaged"]), 1)
    backups("verify", second)
    backups("create", "orders", "logs")
    assert "further_backups" not in backups("verify")


@breadth
@case(**OWN)
def a_new_journal_does_not_hide_the_lost_cluster(cx):
    journal = Journal(cx, Directory(cx))
    del cx.broker.tables["backup"]
    cx.broker.start()
    saved = save(cx, journal.backups, "orders")
    destroy(cx, [cx.broker])
    journal.attach(cx.broker).start()
    journal.wait()
    assert f"--backup {saved}" in journal.backups("restore", "--dry-run", code=INCOMPLETE)["lacks"][0]
    cx.topic(1, name="orders")
    journal.wait()
    assert f"--backup {saved}" in journal.backups.run("restore", "orders", "--prefix", "old.").error


@case(**OWN)
def until_names_what_has_changed_since_the_backup_before(cx):
    backups = Backups(cx, Directory(cx))
    fill(cx, cx.topic(1, {"segment.bytes": "1048576"}, name="orders"), 2)
    send(cx, cx.topic(1, name="ahead"), [(None, "record")], timestamp=now_ms() + 3_600_000)
    produce_lines(cx, cx.topic(1, name="same"), "record")
    commit(cx, "billing", "orders", 2)
    commit(cx, "idle", "same", 1)
    commit(cx, "gone", "orders", 1)
    before = backups("create")["backup"]
    send(cx, cx.topic(1, name="between"), [(None, "record")], timestamp=now_ms() + 3_600_000)
    until = ("--until", str(now_ms()), "--prefix", "old.", "--dry-run")
    commit(cx, "billing", "orders", 8)
    commands.run(cx, "group", "delete", "gone", "--yes")
    commands.run(cx, "topic", "set", "orders", "retention.bytes=1000")
    backups("create")
    said = backups.run("restore", "orders", *until).error
    for words in "the config retention.bytes of topic `orders`", "--set retention.bytes=-1", "group `billing`", "group `gone`":
        assert words in said, said
    assert "retention" not in backups.run("restore", "orders", *until, "--set", "retention.bytes=-1").error
    assert "warning:" not in backups.run("restore", "same", *until).error
    [line] = backups("restore", "ahead", *until, code=INCOMPLETE)["lacks"]
    assert "later timestamps" in line and before in line, line
    assert "later timestamps" in backups("restore", "between", *until, code=INCOMPLETE)["lacks"][0]
    assert "does not read 1 other backup" in backups.run("verify").error


@breadth
@case(**OWN)
def later_access_and_the_defaults_of_other_topics_are_named(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    produce_lines(cx, cx.topic(name="orders"), "record")
    run_as(cx, security, ADMIN, "backup create")
    until_ms = now_ms()
    security.add_user("eve")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Read", "--topic", "orders")
    commands.run(cx, "setting", "set", "--cluster", "message.max.bytes=10000")
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.start()
    cx.topic(name="live")
    said = run_as(cx, security, ADMIN, f"backup restore --dry-run --until {until_ms}").error
    for words in "credentials of user `eve` have", "ACLs of principal `User:eve` have", "setting `message.max.bytes`", "message.max.bytes also applies":
        assert words in said, said


@case(only_chronik=True)
def a_journal_inside_the_data_directory_is_a_warning(cx):
    data, config = cx.directory / "own", cx.directory / "own.toml"

    def warns(store):
        config.write_text(f'data_dir = "{data}"\n[backup]\ncontinuous = true\nurl = "file://{store}"\n')
        checked = commands.run(cx, "config", "check", "--config", config, bootstrap=False)
        return "lies inside" in checked.out + checked.error

    data.mkdir()
    (cx.directory / "link").symlink_to(data)
    equal([warns(cx.directory / name) for name in ("own/backup", "link/backup", "own-backup")], [True, True, False])
    shutil.rmtree(data)
    assert warns(data / "backup")
