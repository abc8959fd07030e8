"""A restore into a cluster whose `[acl]` table or administrator differs from the saved ones."""

import re

from harness.backups import destroy, run_as
from harness.commands import REFUSED
from harness.registry import breadth, case
from harness.sasl import alter_user
from harness.security import ADMIN, start_secured

CLOSED = {"enabled": True}
OPEN = CLOSED | {"allow_everyone_if_no_acl_found": True}
node_case = case(fresh=True, only_chronik=True)


def run_all(cx, security, *lines):
    for line in lines:
        run_as(cx, security, ADMIN, line)


def begin_again(cx, security, acl):
    destroy(cx, security.nodes)
    cx.broker.tables["acl"] = acl
    cx.broker.start()


def refusal(cx, security, line):
    return run_as(cx, security, ADMIN, line, code=REFUSED).error


@node_case
def a_topic_that_all_may_read_keeps_its_writers(cx):
    security = start_secured(cx, acl=CLOSED)
    run_all(cx, security, "topic create prices", "acl add --user * --operation Read --topic prices", "backup create")
    for acl in CLOSED | {"log_only": True}, OPEN, {"enabled": False}:
        begin_again(cx, security, acl)
        error = refusal(cx, security, "backup restore prices")
        assert "ACLs limit who writes to topic `prices`" in error, error
    begin_again(cx, security, CLOSED)
    run_all(cx, security, "backup restore prices")


@node_case
def a_restore_does_not_lock_its_own_user_out(cx):
    security = start_secured(cx)
    security.add_user(ADMIN)
    run_all(cx, security, "topic create pay")
    with security.log_in() as connection:
        assert alter_user(connection, ADMIN, "the lost cluster's password") == 0
    run_as(cx, security, ADMIN, "backup create", password="the lost cluster's password")
    destroy(cx, security.nodes)
    cx.broker.start()
    assert "would replace the one that this command logs in with" in refusal(cx, security, "backup restore")
    security.add_user(ADMIN)
    run_all(cx, security, "backup restore", "topic describe pay")


@node_case
def a_refusal_names_all_that_its_option_would_bring_back(cx):
    security = start_secured(cx, acl=CLOSED)
    security.add_user("gone")
    run_all(cx, security, "topic create pay", "acl add --user bill --operation Read --topic pay")
    first = re.search(r"\d{8}T\d{6}\.\d{3}Z", run_as(cx, security, ADMIN, "backup create").out)[0]
    run_all(cx, security, "user delete gone --yes", "acl remove --user bill --yes", "backup create")
    begin_again(cx, security, CLOSED)
    error = refusal(cx, security, f"backup restore --backup {first}")
    assert "user `gone`" in error and "User:bill" in error, error


@node_case
def a_restore_warns_of_clients_that_it_locks_out(cx):
    security = start_secured(cx, acl=OPEN | {"super_users": "User:web"})
    security.add_user("web")
    run_all(cx, security, "topic create clicks", "backup create")
    begin_again(cx, security, OPEN | {"super_users": "User:web"})
    error = run_as(cx, security, ADMIN, "backup restore").error
    assert "the saved cluster" not in error, error
    begin_again(cx, security, CLOSED)
    error = run_as(cx, security, ADMIN, "backup restore").error
    assert "may refuse its clients" in error and "gave all rights to user `web`" in error, error


@breadth
@node_case
def a_copy_is_told_which_acls_it_lacks(cx):
    security = start_secured(cx, acl=CLOSED)
    run_all(cx, security, "topic create pay", "acl add --user shop --operation Read --topic pay")
    run_as(cx, security, ADMIN, "produce pay", stdin="a\n")
    run_all(cx, security, "backup create")
    begin_again(cx, security, CLOSED)
    assert "Add ACLs for its readers" in run_as(cx, security, ADMIN, "backup restore pay --prefix x. --include acls").error
    for chunk in (cx.directory / "store").glob("**/data/**/*"):
        if chunk.is_file():
            chunk.unlink()
    error = run_as(cx, security, ADMIN, "backup restore pay --prefix y.", code=1).error
    assert "warning: topic `y.pay`: the ACLs of the old name come in the last step" in error, error


@node_case
def a_restore_by_name_keeps_its_groups_closed(cx):
    security = start_secured(cx, acl=CLOSED)
    run_all(cx, security, "topic create pay")
    run_as(cx, security, ADMIN, "produce pay", stdin="a\n")
    run_all(cx, security, "consume pay --group shop --from start -n 1", "backup create")
    begin_again(cx, security, OPEN)
    run_all(cx, security, "acl add --user ingest --operation Write --topic *")
    assert "limited who uses group `shop`" in refusal(cx, security, "backup restore pay")
    run_all(cx, security, "acl add --user shop --operation Read --group shop")
    error = run_as(cx, security, ADMIN, "backup restore pay").error
    assert "also let principal `User:ingest` write" in error, error


@node_case
def a_restore_by_name_brings_no_user_who_could_change_the_acls(cx):
    security = start_secured(cx, acl=CLOSED)
    security.add_user("eve")
    run_all(cx, security, "topic create pay", "acl add --user bill --operation Read --topic pay", "backup create")
    begin_again(cx, security, OPEN)
    run_all(cx, security, "acl add --user bill --operation Read --topic pay")
    assert "limited who changes its ACLs" in refusal(cx, security, "backup restore pay --include users")
    assert "limited who changes its ACLs" in run_as(cx, security, ADMIN, "backup restore pay --dry-run").error
    run_all(cx, security, f"acl add --user {ADMIN} --operation all --cluster", "backup restore pay --include users")


@node_case
def a_restore_by_name_looks_at_later_denials_and_at_earlier_users(cx):
    security, public = start_secured(cx, acl=CLOSED), "acl add --user * --operation Read --topic pay"
    security.add_user("gone")
    run_all(cx, security, "topic create pay", public)
    first = re.search(r"\d{8}T\d{6}\.\d{3}Z", run_as(cx, security, ADMIN, "backup create").out)[0]
    run_all(cx, security, "user delete gone --yes", "acl add --deny --user eve --operation Read --topic pay", "backup create")
    begin_again(cx, security, CLOSED)
    run_all(cx, security, public)
    assert "User:eve" in refusal(cx, security, f"backup restore pay --backup {first}")
    run_all(cx, security, f"backup restore --backup {first} --allow-wider-access", "topic delete pay --yes")
    assert "user `gone`" in refusal(cx, security, "backup restore pay --include users,acls")
