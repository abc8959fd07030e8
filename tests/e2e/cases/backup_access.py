"""Backups of a secured cluster: users, ACLs and quotas, and the permissions of the commands."""

import json
import re
import signal

from harness import commands
from harness.acls import reload
from harness.backups import UNFINISHED, Backups, destroy, run_as
from harness.commands import INCOMPLETE, REFUSED
from harness.configs import config_values
from harness.context import equal, eventually
from harness.identities import write_private
from harness.journal import Journal, produce_lines, topic_values
from harness.node_log import wait_for_log
from harness.registry import breadth, case
from harness.security import ADMIN, Security, start_secured
from harness.starts import refuses_to_start
from harness.store import S3, Directory

DENIED = 5


@breadth
@case(nodes=3, only_chronik=True)
def only_a_super_user_moves_credentials(cx):
    security = start_secured(cx)
    security.add_user("alice")
    error = run_as(cx, security, "alice", "backup create", code=DENIED).error
    assert "Only a super user" in error and "--skip users" in error, error
    run_as(cx, security, "alice", "backup create --skip users")
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.cluster.start()
    security.add_user("bob")
    run_as(cx, security, "bob", "backup restore", code=DENIED)
    run_as(cx, security, ADMIN, "backup restore --prefix other.")
    assert not security.accepts("alice")
    run_as(cx, security, ADMIN, "backup restore")
    logins = [(mechanism, node) for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512") for node in security.nodes]
    eventually(lambda: all(security.accepts("alice", *login) for login in logins), "alice can log in")


@case(fresh=True, only_chronik=True)
def acls_come_back(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("alice")
    for topic in ("orders", "payroll"):
        commands.run(cx, "produce", cx.topic(name=topic), stdin="record\n")
    commands.run(cx, "acl", "add", "--user", "alice", "--consumer", "--topic", "ord", "--group", "g", "--prefixed")
    commands.run(cx, "acl", "add", "--user", "alice", "--operation", "DescribeConfigs", "--topic", "*")
    commands.run(cx, "acl", "add", "--user", "alice", "--operation", "Describe", "--topic", "*")
    assert "may be a read-only follower" in run_as(cx, security, "alice", "backup create orders --skip groups,settings,users,acls,quotas").error
    run_as(cx, security, "alice", "backup create payroll --skip settings,users,acls,quotas", code=DENIED)
    run_as(cx, security, "alice", "backup restore --prefix mine.", code=DENIED)

    def state():
        return commands.document(cx, "acl", "list"), config_values(cx, "topic", "orders")

    before = state()
    assert all(before), before
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.start()
    run_as(cx, security, ADMIN, "backup restore")
    equal(state(), before)
    equal(run_as(cx, security, "alice", "consume orders --exit").out, "record\n")


@case(fresh=True, only_chronik=True)
def hidden_topics_make_a_backup_incomplete(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("alice")
    for topic in ("orders", "payroll"):
        cx.topic(name=topic)
    create, grant = "backup create --skip settings,users,acls,quotas", ("acl", "add", "--user", "alice", "--operation")
    commands.run(cx, *grant, "All", "--topic", "*")
    commands.run(cx, *grant, "All", "--topic", "pay", "--prefixed", "--deny")
    assert "needs Describe on the cluster" in run_as(cx, security, "alice", create, code=INCOMPLETE).out
    commands.run(cx, *grant, "Describe", "--cluster")
    run_as(cx, security, "alice", f"{create} ord*")
    run_as(cx, security, ADMIN, create)
    assert "`pay*`" in run_as(cx, security, "alice", create, code=INCOMPLETE).out
    assert "`pay*`" in run_as(cx, security, ADMIN, "backup restore --prefix copy.", code=INCOMPLETE).out
    store = ("--store", cx.directory / "store")
    commands.run(cx, "backup", "verify", *store, code=INCOMPLETE, bootstrap=False)
    commands.run(cx, "backup", "delete", "--keep", "1", "--yes", *store, bootstrap=False)
    listed = commands.run(cx, "backup", "list", *store, bootstrap=False).out
    equal((listed.count("all topics"), listed.count("incomplete")), (2, 1), "the complete backup is kept")


@case(fresh=True, only_chronik=True)
def a_denied_group_makes_a_backup_incomplete(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("alice")
    produce_lines(cx, cx.topic(name="orders"), "record")
    for group in "billing", "shipping":
        commands.run(cx, "group", "reset", group, "-t", "orders", "--to", "1")
    for rule in "All --topic *", "Describe --cluster", "All --group *", "All --group billing --deny":
        commands.run(cx, "acl", "add", "--user", "alice", "--operation", *rule.split())
    printed = run_as(cx, security, "alice", "backup create --skip settings,users,acls,quotas", code=INCOMPLETE).out
    assert "offsets of group `billing`" in printed and re.search(r"groups +1\n", printed), printed


@breadth
@case(fresh=True, only_chronik=True)
def an_automatic_restore_names_what_its_point_lacks(cx):
    acl = {"enabled": True, "allow_everyone_if_no_acl_found": True}
    Security(cx).attach(cx.use(cx.new_broker("production")), acl=acl)
    cx.broker.start()
    produce_lines(cx, cx.topic(name="orders"), "record")
    commands.run(cx, "group", "reset", "billing", "-t", "orders", "--to", "1")
    for resource in "--topic payments", "--group billing":
        commands.run(cx, "acl", "add", "--user", "ANONYMOUS", "--deny", "--operation", "All", *resource.split())
    backups = Backups(cx, Directory(cx))
    process = backups.start("follow", "-b", cx.bootstrap, "--skip", "users,acls")
    eventually(lambda: backups.store.keys("backups/manifests/"), "the base is stored", 90)
    process.send_signal(signal.SIGINT)
    equal(process.wait(90), INCOMPLETE)
    staging = cx.new_broker("staging")
    staging.tables["backup"] = {"restore_from": backups.store.url}
    staging.start()
    wait_for_log(staging, "it lacks any topic `payments`")

    def report():
        status = json.loads(commands.run(cx, "cluster", "status", "-o", "json", code=None, bootstrap=staging.bootstrap).out)
        return status["verdict"], [problem["title"] for problem in status["problems"] if problem["code"] == "RESTORE_INCOMPLETE"]

    verdict, titles = report()
    assert verdict == "DEGRADED" and len(titles) == 1 and "`payments`" in titles[0], (verdict, titles)
    staging.stop()
    del staging.tables["backup"]
    staging.start()
    verdict, titles = report()
    assert verdict == "DEGRADED" and len(titles) == 1 and "has logged at" in titles[0], (verdict, titles)
    staging.stop()
    (staging.data_dir / "metadata/restore-incomplete").unlink()
    staging.start()
    equal(report()[1], [])


@case(fresh=True, only_chronik=True)
def a_renamed_topic_keeps_its_denials(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("eve")
    for topic in ("orders", "payroll"):
        produce_lines(cx, cx.topic(name=topic), "record")
    for rule in "eve --operation Read --topic *", "eve --operation All --topic payroll --deny", "ann --operation Read --topic old. --prefixed":
        commands.run(cx, "acl", "add", "--user", *rule.split())
    run_as(cx, security, ADMIN, "backup create")
    for option, code in ("", REFUSED), ("--allow-wider-access", 0):
        assert "Read to principal `User:ann`" in run_as(cx, security, ADMIN, f"backup restore --prefix old. {option}", code=code).error
    equal(run_as(cx, security, "eve", "consume old.orders --exit").out, "record\n")
    run_as(cx, security, "eve", "consume old.payroll --exit", code=DENIED)
    assert "`User:eve` do not apply" in run_as(cx, security, ADMIN, "backup restore payroll --prefix open. --skip acls").error


@case(fresh=True, only_chronik=True)
def a_restorer_who_cannot_see_the_acls_makes_no_copy_unasked(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("ann")
    produce_lines(cx, cx.topic(name="payroll"), "record")
    commands.run(cx, "acl", "add", "--user", "ann", "--operation", "All", "--topic", "*")
    run_as(cx, security, ADMIN, "backup create")
    command = "backup restore payroll --prefix old."
    error = run_as(cx, security, "ann", command, code=REFUSED).error
    assert "Describe on the cluster" in error and "--skip acls" in error, error
    assert "old.payroll" not in commands.run(cx, "topic", "list").out
    assert "do not apply" in run_as(cx, security, "ann", f"{command} --skip acls").error
    commands.run(cx, "acl", "add", "--user", "ann", "--operation", "Describe", "--cluster")
    run_as(cx, security, "ann", "backup restore payroll --prefix seen.")
    equal([topic_values(cx, f"{prefix}.payroll") for prefix in ("old", "seen")], [["record"]] * 2)


@case(fresh=True, only_chronik=True)
def a_named_restore_opens_no_protected_topic_unasked(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS", "allow_everyone_if_no_acl_found": True})
    security.add_user("eve")
    for topic in "pay", "kept":
        produce_lines(cx, cx.topic(name=topic), "secret")

    def acl(line):
        commands.run(cx, "acl", *line.split())

    def restore(line, **options):
        return run_as(cx, security, ADMIN, f"backup restore {line}", **options).error

    for rule in "hr --topic pay", "eve --topic pay --deny", "hr --topic kept":
        acl(f"add --operation Read --user {rule}")
    run_as(cx, security, ADMIN, "backup create")
    commands.run(cx, "topic", "delete", "pay", "kept", "--yes")
    assert "saved ACLs" not in restore("kept")
    acl("remove --deny --topic pay --yes")
    acl("remove --topic pay --yes")
    for line in "pay", "pay --prefix copy.":
        assert "can admit every user" in restore(line, code=REFUSED)
    acl("add --operation Read --user bob --topic copy. --prefixed")
    assert "`User:bob`" in restore("pay --prefix copy.", code=REFUSED)
    acl("add --operation Read --user eve --topic pay")
    assert "`User:eve`" in restore("pay", code=REFUSED)
    assert "pay" not in commands.run(cx, "topic", "list").out
    assert "warning: the saved ACLs" in restore("pay --prefix open. --skip acls")
    restore("pay --include acls")
    run_as(cx, security, "eve", "consume pay --exit", code=DENIED)


@case(fresh=True, only_chronik=True)
def a_restore_names_the_revoked_access_that_it_brings_back(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    produce_lines(cx, cx.topic(name="orders"), "record")
    for rule in "alice --topic orders", "bob --topic pay":
        commands.run(cx, "acl", "add", "--operation", "Read", "--user", *rule.split())
    run_as(cx, security, ADMIN, "backup create")
    commands.run(cx, "acl", "remove", "--topic", "pay", "--yes")
    commands.run(cx, "topic", "delete", "orders", "--yes")
    assert "User:bob" not in run_as(cx, security, ADMIN, "backup restore orders --dry-run").error
    for option, code in ("--dry-run", REFUSED), ("", REFUSED), ("--allow-wider-access", 0):
        assert "User:bob" not in commands.run(cx, "acl", "list").out
        error = run_as(cx, security, ADMIN, f"backup restore orders --include acls {option}", code=code).error
        assert "`User:bob` access to resource `Topic:pay`" in error and "User:alice" not in error, error


@case(fresh=True, only_chronik=True)
def a_namesake_does_not_open_the_records_of_a_deleted_topic(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    produce_lines(cx, cx.topic(name="pay"), "secret")
    commands.run(cx, "acl", "add", "--user", "hr", "--operation", "Read", "--topic", "pay")
    run_as(cx, security, ADMIN, "backup create")
    commands.run(cx, "topic", "delete", "pay", "--yes")
    cx.topic(name="pay")
    run_as(cx, security, ADMIN, "backup restore pay --prefix same.")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Read", "--topic", "pay")
    assert "`User:eve`" in run_as(cx, security, ADMIN, "backup restore pay --prefix old.", code=REFUSED).error
    commands.run(cx, "acl", "remove", "--user", "hr", "--topic", "pay", "--yes")
    commands.run(cx, "acl", "add", "--user", "hr", "--operation", "Read", "--topic", "old.", "--prefixed")
    assert "`User:hr`" in run_as(cx, security, ADMIN, "backup restore pay --prefix old.", code=REFUSED).error


@case(fresh=True, only_chronik=True)
def a_restore_names_skipped_parts_and_weaker_protection(cx):
    acl = {"enabled": True, "super_users": "User:ANONYMOUS"}
    security = start_secured(cx, acl=acl)
    for topic in "pay", "vault":
        produce_lines(cx, cx.topic(name=topic), "secret")
    commands.run(cx, "acl", "add", "--user", "hr", "--operation", "Read", "--topic", "pay")
    commands.run(cx, "group", "reset", "billing", "-t", "vault", "--to", "1")
    run_as(cx, security, ADMIN, "backup create")
    run_as(cx, security, ADMIN, "backup create --skip groups,acls,quotas")
    destroy(cx, security.nodes)
    cx.broker.tables["acl"] = {**acl, "allow_everyone_if_no_acl_found": True, "log_only": True}
    cx.broker.start()

    def restore(line, **options):
        return run_as(cx, security, ADMIN, f"backup restore {line}", **options)

    assert re.search(r"add --skip groups,acls\s", restore("--dry-run", code=REFUSED).error)
    assert "has skipped the quotas" in restore("--dry-run --skip groups,acls").error
    error = restore("pay", code=REFUSED).error
    assert "can admit every user" in error and "`acl.log_only`" in error, error
    restore("vault", code=REFUSED)
    ended = restore("vault --allow-wider-access", code=INCOMPLETE)
    assert "the groups" in ended.out and re.search(r"no saved ACL applies to topic `vault`.*can admit every user", ended.error), ended


@case(fresh=True, only_chronik=True)
def disabled_acls_come_back_disabled(cx):
    journal = Journal(cx, Directory(cx))
    security = Security(cx).attach(cx.broker, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    journal.start()
    commands.run(cx, "acl", "add", "--user", "hr", "--operation", "Read", "--topic", "pay")
    cx.broker.stop()
    cx.broker.tables["acl"]["enabled"] = False
    cx.broker.start()
    produce_lines(cx, cx.topic(name="pay"), "secret")
    journal.wait()
    journal.backups.run("restore", "--dry-run", "--prefix", "copy.", "--include", "acls", code=REFUSED)
    equal(journal.backups("create", "--skip", "users")["acls"], 1)
    staging = cx.new_broker("staging")
    staging.tables["backup"] = {"restore_from": journal.store.url}
    staging.start()
    wait_for_log(staging, "leaves out 1 ACL")
    equal(commands.run(cx, "consume", "pay", "--exit", bootstrap=staging.bootstrap).out, "secret\n")
    destroy(cx, security.nodes)
    cx.broker.start()
    assert "leaves out 1 ACL" in journal.backups.run("restore", "--skip", "users").error
    destroy(cx, security.nodes)
    cx.broker.tables["backup"]["restore_if_empty"] = True
    cx.broker.start()
    equal(topic_values(cx, "pay"), ["secret"])
    cx.broker.stop()
    cx.broker.tables["acl"]["enabled"] = True
    cx.broker.start()
    assert "User:hr" in commands.run(cx, "acl", "list").out
    equal(topic_values(cx, "pay"), ["secret"])


@case(fresh=True, only_chronik=True)
def a_first_denial_does_not_lock_the_restore_out(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS", "allow_everyone_if_no_acl_found": True})
    security.add_user("ann")
    produce_lines(cx, cx.topic(name="payroll"), "record")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Read", "--topic", "payroll", "--deny")
    run_as(cx, security, ADMIN, "backup create")
    assert "readers need an ACL" in run_as(cx, security, "ann", "backup restore payroll --prefix old.").error
    equal(topic_values(cx, "old.payroll"), ["record"])
    listed = commands.run(cx, "acl", "list").out
    assert "old.payroll" in listed and "User:*" not in listed, listed
    security.add_user("bob")
    produce_lines(cx, cx.topic(name="hr"), "salary")
    commands.run(cx, "acl", "add", "--user", "ann", "--operation", "Read", "--topic", "hr")
    run_as(cx, security, ADMIN, "backup create")
    run_as(cx, security, ADMIN, "backup restore hr --prefix old.")
    equal(run_as(cx, security, "ann", "consume old.hr --exit").out, "salary\n")
    run_as(cx, security, "bob", "consume old.hr --exit", code=DENIED)


@breadth
@case(fresh=True, only_chronik=True)
def a_copied_label_does_not_choose_the_point(cx):
    journal = Journal(cx, Directory(cx))
    Security(cx).attach(cx.broker, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    journal.start().wait()
    produce_lines(cx, cx.topic(name="orders"), "unique value")
    journal.wait()
    objects = {key: journal.store.read(key) for key in journal.keys() + journal.store.keys("backups/data/")}
    objects = {key: data for key, data in objects.items() if b"unique value" in data}
    # The restore meets damaged records only after it has created its topic.
    for key, data in objects.items():
        journal.store.write(key, data.replace(b"unique value", b"broken value"))
    command = ("restore", "o*", "--prefix", "copy.")
    assert "stay closed" in journal.backups.run(*command, code=None).error
    for key, data in objects.items():
        journal.store.write(key, data)
    label = config_values(cx, "topic", "copy.orders")[UNFINISHED]
    commands.run(cx, "topic", "delete", "copy.orders", "--yes")
    produce_lines(cx, "orders", "later")
    journal.wait()
    cx.topic(name="copy.orders", configs={UNFINISHED: label})
    # No point has this topic, so its name of a command counts for nothing.
    cx.topic(name="copy.other", configs={UNFINISHED: "other " + label.split(" ", 1)[1].rsplit(" ", 1)[0] + " 0"})
    error = journal.backups.run(*command, code=REFUSED).error
    journal.backups(*command, "--until", re.search(r"source with --until (\S+)", error)[1])
    equal(topic_values(cx, "copy.orders"), ["unique value"])


@case(fresh=True, only_chronik=True)
def a_user_cannot_close_the_nodes_by_a_label(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("eve")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "All", "--topic", "eve.", "--prefixed")
    run_as(cx, security, "eve", f"topic create eve.a --config {UNFINISHED}=by_hand")
    assert run_as(cx, security, "eve", f"topic create eve.b --config {UNFINISHED}=restore_if_empty", code=None).code
    assert "eve.b" not in commands.run(cx, "topic", "list").out


@case(fresh=True, only_chronik=True)
def a_user_cannot_give_a_topic_an_origin(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("eve")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "All", "--topic", "*")
    properties = write_private(cx.directory / "eve.properties", "".join(f"{name}={value}\n" for name, value in security.librdkafka("eve").items()).encode())

    def as_eve(*words, code):
        return commands.run(cx, "topic", *words, "--client-config", properties, bootstrap=False, code=code)

    create, origin = ("create", "orders", "--config", f"{UNFINISHED}=by_hand"), f"chronik.restore.origin={'03' * 16} - east"
    as_eve(*create, "--config", origin, code=DENIED)
    as_eve(*create, code=0)
    as_eve("set", "orders", origin, code=DENIED)
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Describe", "--cluster")
    as_eve("set", "orders", origin, code=0)


@breadth
@case(fresh=True, only_chronik=True)
def staging_without_acls_refuses_a_journal_with_some(cx):
    journal = Journal(cx, Directory(cx))
    Security(cx).attach(cx.broker, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    journal.start()
    produce_lines(cx, cx.topic(name="orders"), "record")
    commands.run(cx, "acl", "add", "--user", "eve", "--operation", "Read", "--topic", "orders")
    journal.wait()
    staging = cx.new_broker("staging")
    staging.tables["backup"] = {"restore_from": journal.store.url}
    refuses_to_start(staging, "--skip users,acls")
    staging.tables["acl"] = {"enabled": True, "log_only": True}
    refuses_to_start(staging, "`acl.log_only`")
    staging.tables["backup"]["allow_wider_access"] = True
    staging.start()
    equal(commands.run(cx, "consume", "orders", "--exit", bootstrap=staging.bootstrap).out, "record\n")
    assert "User:eve" in commands.run(cx, "acl", "list", bootstrap=staging.bootstrap).out


@breadth
@case(fresh=True, only_chronik=True)
def a_restore_lacks_only_the_hidden_topics_that_it_wants(cx):
    Security(cx).attach(cx.use(cx.new_broker("node")), acl={"enabled": True, "allow_everyone_if_no_acl_found": True})
    cx.broker.start()
    produce_lines(cx, cx.topic(name="orders"), "record")
    commands.run(cx, "acl", "add", "--user", "ANONYMOUS", "--deny", "--operation", "All", "--topic", "payments")
    backups = Backups(cx, Directory(cx))
    backups("create", "--skip", "users", code=INCOMPLETE)
    equal(backups("restore", "orders", "--prefix", "named.")["lacks"], [])
    [line] = backups("restore", "*s", "--prefix", "matched.", code=INCOMPLETE)["lacks"]
    assert "`payments`" in line, line


@case(fresh=True, only_chronik=True)
def the_readers_of_a_deleted_copy_are_no_consent_for_the_next(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    for line in (
        "topic create news",
        "topic create pay",
        "acl add --user ann --consumer --topic news --group g",
        "acl add --user bob --consumer --topic pay --group g",
        "backup create",
        "backup restore news --rename news=scratch",
        "topic delete scratch --yes",
    ):
        run_as(cx, security, ADMIN, line)
    error = run_as(cx, security, ADMIN, "backup restore pay --rename pay=scratch", code=REFUSED).error
    assert "User:ann" in error and "earlier copy" in error, error
    run_as(cx, security, ADMIN, "backup restore news --rename news=scratch")


@case(fresh=True, only_chronik=True)
def a_restore_names_the_saved_password_that_replaces_the_administrators(cx):
    security = start_secured(cx)
    security.add_user(ADMIN), security.add_user("alice")
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.start()
    for line in "backup restore --dry-run", "backup restore":
        error = run_as(cx, security, ADMIN, line).error
        assert f"warning: the restore stores the saved password of user `{ADMIN}`, to whom" in error, error
    wait_for_log(cx.broker, "a restore has stored the saved password of a super user")


@case(fresh=True, only_chronik=True)
def a_recovery_names_the_users_that_differ_from_the_saved_ones(cx):
    security = start_secured(cx)
    security.add_user("alice"), security.add_user("bob")
    run_as(cx, security, ADMIN, "backup create")
    assert "warning: this cluster" not in run_as(cx, security, ADMIN, "backup restore --dry-run").error
    destroy(cx, security.nodes)
    cx.broker.start()
    security.add_user("alice"), security.add_user("eve")
    error = " ".join(run_as(cx, security, ADMIN, "backup restore").error.split())
    assert "keeps the login of user `eve`, and another password of user `alice`, which the backup lacks" in error, error


def refused(cx, security, line):
    return " ".join(run_as(cx, security, ADMIN, line, code=REFUSED).error.split())


@case(fresh=True, only_chronik=True)
def the_recovery_from_an_earlier_backup_undoes_no_revocation_unasked(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("alice"), security.add_user("bob")
    run_as(cx, security, ADMIN, "topic create pay")
    run_as(cx, security, ADMIN, "acl add --user alice --producer --topic pay")
    first = json.loads(run_as(cx, security, ADMIN, "backup create -o json").out)["backup"]
    security.add_user("carol")
    second = json.loads(run_as(cx, security, ADMIN, "backup create -o json").out)["backup"]
    run_as(cx, security, ADMIN, "user delete bob --yes")
    run_as(cx, security, ADMIN, "acl remove --user alice --yes")
    last = json.loads(run_as(cx, security, ADMIN, "backup create -o json").out)["backup"]
    destroy(cx, security.nodes)
    cx.broker.start()
    assert "revocations" not in run_as(cx, security, ADMIN, f"backup restore --backup {last} --dry-run").error
    error = refused(cx, security, f"backup restore --backup {first}")
    assert f"backup {last} shows later revocations, and the restore brings back the login of user `bob`" in error, error
    error = refused(cx, security, f"backup restore --backup {first} --skip users")
    assert "brings back permissions of principal `User:alice`" in error, error
    assert "bob" not in run_as(cx, security, ADMIN, "user list").out
    run_as(cx, security, ADMIN, f"backup restore --backup {second} --allow-wider-access")

    # The operator gives that restore up, and takes the last backup.
    run_as(cx, security, ADMIN, "topic delete pay --yes")
    error = refused(cx, security, f"backup restore --backup {last}")
    assert "keeps the login of user `bob`" in error and "an earlier restore may have added that" in error, error
    run_as(cx, security, ADMIN, "user delete bob --yes")
    run_as(cx, security, ADMIN, "acl remove --user alice --yes")
    run_as(cx, security, ADMIN, f"backup restore --backup {last}")


@case(fresh=True, only_chronik=True)
def a_saved_user_does_not_become_a_super_user_unasked(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("ops")
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.tables["acl"]["super_users"] = "User:ops"
    cx.broker.start()
    error = refused(cx, security, "backup restore")
    assert "the saved password of user `ops` would get all rights" in error, error
    assert "ops" not in run_as(cx, security, ADMIN, "user list").out
    security.add_user("ops")
    assert "all rights" not in run_as(cx, security, ADMIN, "backup restore").error


@case(fresh=True, only_chronik=True)
def a_restore_heeds_the_revocations_of_a_successor_and_of_a_damaged_store(cx):
    def backup():
        return json.loads(run_as(cx, security, ADMIN, "backup create -o json").out)["backup"]

    def lose_cluster():
        destroy(cx, security.nodes)
        cx.broker.start()

    security = start_secured(cx, acl={"enabled": True})
    security.add_user("bob")
    run_as(cx, security, ADMIN, "topic create pay")
    first = backup()
    lose_cluster()
    run_as(cx, security, ADMIN, "backup restore")
    run_as(cx, security, ADMIN, "user delete bob --yes")
    second, last = backup(), backup()
    lose_cluster()
    assert f"backup {last} shows later revocations" in refused(cx, security, f"backup restore --backup {first}")
    manifests = cx.directory / "store" / "backups" / "manifests"
    saved = (damaged := next(manifests.glob(f"{last}*"))).read_bytes()
    damaged.write_bytes(b"damaged")
    assert f"backup {second} shows later revocations" in refused(cx, security, f"backup restore --backup {first}")
    damaged.write_bytes(saved)

    # A drill that keeps the user, and backs up later, does not hide that.
    run_as(cx, security, ADMIN, f"backup restore --backup {first} --allow-wider-access")
    backup(), lose_cluster()
    assert f"backup {last} shows later revocations" in refused(cx, security, f"backup restore --backup {first}")

    # The last backup has no user at all.
    run_as(cx, security, ADMIN, f"backup restore --backup {first} --allow-wider-access")
    run_as(cx, security, ADMIN, "topic delete pay --yes")
    assert "keeps the login of user `bob`" in refused(cx, security, f"backup restore --backup {last}")


@case(fresh=True, only_chronik=True)
def the_last_backup_of_a_deleted_topic_undoes_no_revocation_unasked(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("bob")
    run_as(cx, security, ADMIN, "topic create pay")
    run_as(cx, security, ADMIN, "backup create")
    run_as(cx, security, ADMIN, "topic delete pay --yes")
    run_as(cx, security, ADMIN, "user delete bob --yes")
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.start()
    assert "brings back the login of user `bob`" in refused(cx, security, "backup restore pay --include users")


@case(fresh=True, only_chronik=True)
def a_recovery_follows_the_revocations_of_a_later_partial_backup_and_opens_no_topic(cx):
    security = start_secured(cx, acl={"enabled": True, "allow_everyone_if_no_acl_found": True})
    security.add_user("ann"), security.add_user("bob")
    for line in "topic create pay", "topic create logs", "acl add --user ann --producer --topic pay", "backup create":
        run_as(cx, security, ADMIN, line)
    for line in "acl add --user bob --producer --topic pay", "acl remove --user ann --yes", "user delete ann --yes", "backup create logs":
        run_as(cx, security, ADMIN, line)
    destroy(cx, security.nodes)
    cx.broker.start()
    error = " ".join(run_as(cx, security, ADMIN, "backup restore", code=None).error.split())
    assert "follows the later revocations" in error, error
    for line in "user list", "acl list":
        listed = run_as(cx, security, ADMIN, line).out
        assert "bob" in listed and "ann" not in listed, (listed, error)


@case(fresh=True, only_chronik=True)
def a_recovery_keeps_no_revoked_wildcard_for_a_topic_without_acls(cx):
    security = start_secured(cx, acl={"enabled": True, "allow_everyone_if_no_acl_found": True})
    for topic in "pay", "logs", "old":
        run_as(cx, security, ADMIN, f"topic create {topic}")
    for line in "acl add --user ann --operation Read --topic pay", "acl add --user eve --operation Read --topic *", "backup create":
        run_as(cx, security, ADMIN, line)
    for line in "acl remove --user eve --yes", "backup create pay logs":
        run_as(cx, security, ADMIN, line)
    destroy(cx, security.nodes)
    cx.broker.start()
    run_as(cx, security, ADMIN, "backup restore", code=None)
    of_eve = [line for line in run_as(cx, security, ADMIN, "acl list").out.splitlines() if "eve" in line]
    assert len(of_eve) == 1 and " old " in of_eve[0], of_eve


@breadth
@case(fresh=True, only_chronik=True)
def a_store_that_fails_to_show_the_last_users_stops_the_restore(cx):
    start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    backups = Backups(cx, store := S3(cx))
    commands.run(cx, "user", "add", "eve", stdin="dummy-password\n")
    first = backups("create")["backup"]
    commands.run(cx, "user", "delete", "eve", "--yes")
    last = backups("create")["backup"]
    destroy(cx, [cx.broker])
    cx.broker.start()
    store.fail("away", methods=("GET",), path=f"manifests/{last}")
    assert backups.run("restore", "--backup", first, code=None).code != 0
    assert "eve" not in commands.run(cx, "user", "list").out


def revoked_in_a_journal_without_a_base(cx):
    """Returns a journal that lacks the user `eve`, and a backup with her. The node is empty again."""
    journal = Journal(cx, S3(cx))
    Security(cx).attach(*journal.nodes, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    table = cx.broker.tables.pop("backup")
    journal.start()
    commands.run(cx, "user", "add", "eve", stdin="dummy-password\n")
    backup = journal.backups("create")["backup"]
    commands.run(cx, "user", "delete", "eve", "--yes")
    cx.broker.stop()
    journal.store.fail("forbidden", methods=("PUT",), path="/manifests/")
    cx.broker.tables["backup"] = table
    journal.start()
    eventually(journal.keys, "the journal has an entry", timeout_s=90)
    destroy(cx, [cx.broker])
    journal.store.heal()
    del cx.broker.tables["backup"]
    return journal.start(), backup


@case(fresh=True, only_chronik=True)
def a_journal_without_a_base_shows_its_revocations(cx):
    journal, backup = revoked_in_a_journal_without_a_base(cx)
    error = " ".join(journal.backups.run("restore", "--backup", backup, code=REFUSED).error.split())
    assert "the journal shows later revocations" in error, error
    journal.backups.run("restore", code=None)
    assert "eve" not in commands.run(cx, "user", "list").out


@breadth
@case(fresh=True, only_chronik=True, timeout_s=700)
def a_store_that_fails_to_show_the_last_users_stops_a_restore_without_consent(cx):
    journal, backup = revoked_in_a_journal_without_a_base(cx)
    journal.store.fail("throttled", methods=("GET",), path=journal.keys()[-1])
    assert "--allow-wider-access" in journal.backups.run("restore", "--backup", backup, code=commands.UNREACHABLE, timeout_s=300).error
    assert "eve" not in commands.run(cx, "user", "list").out
    assert "cannot compare" in journal.backups.run("restore", "--backup", backup, "--allow-wider-access", timeout_s=300).error
    assert "eve" in commands.run(cx, "user", "list").out


@case(fresh=True, only_chronik=True)
def a_repeated_restore_keeps_the_access_of_its_first_run(cx):
    security = start_secured(cx, acl={"enabled": True})
    security.add_user("eve")
    for line in "topic create pay", "topic create news":
        run_as(cx, security, ADMIN, line)
    run_as(cx, security, ADMIN, "produce pay", stdin="record\n")
    first = json.loads(run_as(cx, security, ADMIN, "backup create -o json").out)["backup"]
    security.add_user("ops")
    for line in "user delete eve --yes", "acl add --user bob --operation Read --topic *", "backup create news":
        run_as(cx, security, ADMIN, line)
    [chunk] = [path for path in (cx.directory / "store/backups/data").rglob("*") if path.is_file()]
    intact = chunk.read_bytes()
    for options, is_earlier in ("", False), (f"--backup {first} --allow-wider-access", True):
        destroy(cx, security.nodes)
        cx.broker.start()
        security.add_user("ops")
        chunk.write_bytes(bytes(len(intact)))
        run_as(cx, security, ADMIN, f"backup restore {options}", code=None)
        assert "pay" in run_as(cx, security, ADMIN, "topic list").out
        chunk.write_bytes(intact)
        error = run_as(cx, security, ADMIN, f"backup restore --backup {first}").error
        equal("follows the later revocations" in error, not is_earlier)
        equal("eve" in run_as(cx, security, ADMIN, "user list").out, is_earlier)
        equal("bob" in run_as(cx, security, ADMIN, "acl list").out, not is_earlier)


@case(fresh=True, only_chronik=True)
def a_closed_cluster_gets_no_revoked_permission_of_an_open_one(cx):
    security = start_secured(cx, acl={"enabled": True, "allow_everyone_if_no_acl_found": True})
    for line in "topic create pay", "topic create news", "acl add --user eve --operation Read --topic pay", "backup create":
        run_as(cx, security, ADMIN, line)
    for line in "acl remove --user eve --yes", "backup create news":
        run_as(cx, security, ADMIN, line)
    for is_open in True, False:
        destroy(cx, security.nodes)
        cx.broker.tables["acl"]["allow_everyone_if_no_acl_found"] = is_open
        cx.broker.start()
        error = " ".join(run_as(cx, security, ADMIN, "backup restore", code=None).error.split())
        equal(("admit principal `User:eve`" in error, "leaves out permissions" in error), (is_open, not is_open))
        equal("eve" in run_as(cx, security, ADMIN, "acl list").out, is_open)


@case(fresh=True, only_chronik=True)
def an_automatic_restore_names_the_revocations_of_a_backup_after_the_journal(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True).start()
    produce_lines(cx, cx.topic(), "record")
    commands.run(cx, "user", "add", "eve", stdin="dummy-password\n")
    journal.wait()
    cx.broker.stop()
    table = cx.broker.tables.pop("backup")
    cx.broker.start()
    commands.run(cx, "user", "delete", "eve", "--yes")
    journal.backups("create")
    destroy(cx, [cx.broker])
    cx.broker.tables["backup"] = table
    journal.start().wait()
    journal.problem("RESTORE_WARNING", "brings back the login of user `eve`")


@case(fresh=True, only_chronik=True)
def a_recovery_keeps_the_denials_of_a_deleted_topic_and_the_cluster_closed(cx):
    security = start_secured(cx, acl={"enabled": True})
    for line in "topic create pay", "topic create news", "acl add --user bob --operation Read --topic *":
        run_as(cx, security, ADMIN, line)
    for line in "acl add --user bob --deny --operation Read --topic pay", "backup create", "topic delete pay --yes":
        run_as(cx, security, ADMIN, line)
    for line in "acl remove --user bob --deny --topic pay --yes", "backup create news":
        run_as(cx, security, ADMIN, line)
    destroy(cx, security.nodes)
    cx.broker.tables["acl"]["allow_everyone_if_no_acl_found"] = True
    cx.broker.start()
    for line in "backup restore", "backup restore pay --include acls":
        assert "lets every user do so here" in refused(cx, security, line)
    run_as(cx, security, ADMIN, "backup restore --allow-wider-access")
    assert any(" pay " in line and "deny" in line.lower() for line in run_as(cx, security, ADMIN, "acl list").out.splitlines())


@case(fresh=True, only_chronik=True)
def a_recovery_opens_no_group_or_transactional_id_of_a_closed_cluster(cx):
    security = start_secured(cx, acl={"enabled": True})
    for line in "topic create pay", "acl add --user bob --operation Describe --cluster --topic * --group shop", "backup create":
        run_as(cx, security, ADMIN, line)
    destroy(cx, security.nodes)
    cx.broker.tables["acl"]["allow_everyone_if_no_acl_found"] = True
    cx.broker.start()
    assert "use a group without ACLs, or use a transactional ID without ACLs" in refused(cx, security, "backup restore")
    run_as(cx, security, ADMIN, "acl add --user ann --operation all --group *")
    assert "--operation all --transactional-id '*'`" in refused(cx, security, "backup restore")
    run_as(cx, security, ADMIN, "acl add --user ann --operation all --transactional-id *")
    run_as(cx, security, ADMIN, "backup restore")


@case(fresh=True, only_chronik=True)
def the_journal_has_the_super_users_of_a_reload(cx):
    journal = Journal(cx, Directory(cx), restore_if_empty=True)
    security = Security(cx).attach(*journal.nodes, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    journal.start()
    security.add_user("ops")
    topic = cx.topic()
    produce_lines(cx, topic, "first")
    journal.wait()
    reload(cx.broker, enabled=True, super_users=["User:ANONYMOUS", "User:ops"])
    wait_for_log(cx.broker, "acl.super_users")
    produce_lines(cx, topic, "second")
    journal.wait()
    destroy(cx, [cx.broker])
    journal.start()
    equal(topic_values(cx, topic), ["first", "second"])
