"""A restore beside other writers, listeners and nodes than those of the saved topic."""

from harness import commands
from harness.audit import trail
from harness.backups import destroy, run_as
from harness.commands import REFUSED
from harness.context import equal, eventually
from harness.journal import produce_lines
from harness.registry import breadth, case
from harness.schemas import ITEM, Shell, record
from harness.security import ADMIN, Security, start_secured

DENIED = 5
ACL = {"enabled": True, "super_users": "User:ANONYMOUS"}


@case(fresh=True, only_chronik=True)
def a_copy_keeps_out_the_users_who_may_not_change_its_original(cx):
    security = start_secured(cx, acl=ACL | {"allow_everyone_if_no_acl_found": True})
    for user in "eve", "bob":
        security.add_user(user)
    produce_lines(cx, cx.topic(name="pay"), "record")
    commands.run(cx, "group", "reset", "billing", "-t", "pay", "--to", "1")
    rules = "* --operation All --topic *", "eve --operation All --topic pay --deny", "bob --operation Write --topic pay --deny"
    for rule in *rules, "ann --operation Read --group billing":
        commands.run(cx, "acl", "add", "--user", *rule.split())
    run_as(cx, security, ADMIN, "backup create")
    # The denial of All does not keep its user from opening the copy.
    run_as(cx, security, "eve", "backup restore pay --prefix own. --skip groups")
    assert "only the old name of group `old.billing`" in run_as(cx, security, ADMIN, "backup restore pay --prefix old.").error
    for topic in "own.pay", "old.pay":
        run_as(cx, security, "bob", f"produce {topic}", stdin="record\n", code=DENIED)
        run_as(cx, security, "eve", f"topic delete {topic} --yes", code=DENIED)
    # The opening comes last, so a restore that is killed leaves no open copy without its denials.
    eventually(lambda: trail(cx.broker.log_path, event="denial", resource="old.pay", action="Write"), "the trail has the restore")
    changes = trail(cx.broker.log_path, event="change", result="success")
    equal([(line["action"], line["resource"]) for line in changes][-1], ("AlterConfigs", "old.pay"))


def start_with_logins(cx, security):
    """The harness waits for a node without a login."""
    cx.broker.prepare()
    cx.broker.launch()
    eventually(lambda: run_as(cx, security, ADMIN, "topic list", code=None).code == 0, "the node serves its administrator")


def lose_a_node_with_logins(cx, acl, *lines, **tables):
    security = Security(cx).attach(cx.use(cx.new_broker("broker")), acl=acl, security={"protocol": "SASL_PLAINTEXT"}, **tables)
    start_with_logins(cx, security)
    for line in "topic create pay", *lines, "backup create":
        run_as(cx, security, ADMIN, line)
    destroy(cx, security.nodes)
    return security


@case(fresh=True, only_chronik=True)
def acls_for_all_users_admit_no_client_without_a_login_unasked(cx):
    security = lose_a_node_with_logins(cx, {"enabled": True}, "acl add --user * --operation Read --topic pay", "acl add --user * --operation Alter --cluster")
    del cx.broker.tables["security"]["protocol"]
    cx.broker.start()
    for reach, resource in ("read or change topic `pay`", "--topic pay"), ("could change the cluster", "--cluster"):
        assert reach in " ".join(run_as(cx, security, ADMIN, "backup restore", code=REFUSED).error.split())
        run_as(cx, security, ADMIN, f"acl add --user ANONYMOUS --deny --operation all {resource}")
    run_as(cx, security, ADMIN, "backup restore")


@case(fresh=True, only_chronik=True)
def a_restore_counts_the_groups_and_the_super_user_of_clients_without_a_login(cx):
    security = lose_a_node_with_logins(cx, {"enabled": True}, "group reset billing -t pay --to 0", "acl add --user * --operation All --group *")
    del cx.broker.tables["security"]["protocol"]
    for reach, acl in ("delete group `billing`", {"enabled": True}), ("change topic `pay`", ACL):
        cx.broker.tables["acl"] = acl
        cx.broker.start()
        assert reach in " ".join(run_as(cx, security, ADMIN, "backup restore", code=REFUSED).error.split())
        destroy(cx, security.nodes)


@case(fresh=True, only_chronik=True)
def a_restore_counts_the_acls_for_all_users_on_unused_names(cx):
    security = lose_a_node_with_logins(cx, {"enabled": True}, "acl add --user * --operation Write --transactional-id team. --prefixed")
    del cx.broker.tables["security"]["protocol"]
    cx.broker.start()
    assert "team. cover" in " ".join(run_as(cx, security, ADMIN, "backup restore", code=REFUSED).error.split())


@case(fresh=True, only_chronik=True)
def a_restore_names_an_http_api_without_the_login_of_the_saved_cluster(cx):
    security = lose_a_node_with_logins(cx, {"enabled": False})
    for http in {}, {"anonymous": True}:
        cx.broker.tables["http"] = http
        start_with_logins(cx, security)
        equal("the saved cluster demanded a login" in run_as(cx, security, ADMIN, "backup restore").error, bool(http))
        destroy(cx, security.nodes)


@case(fresh=True, only_chronik=True)
def an_api_that_only_reads_without_a_login_excuses_no_other_access(cx):
    reads = {"anonymous": True, "read_only": True}
    security = lose_a_node_with_logins(cx, {"enabled": True}, "acl add --user * --operation Write --topic pay", http=reads)
    for cause, http, acl in ("a login for each change", {"anonymous": True}, {"enabled": True}), ("super user `User:ANONYMOUS`", reads, ACL):
        cx.broker.tables |= {"http": http, "acl": acl}
        start_with_logins(cx, security)
        assert cause in " ".join(run_as(cx, security, ADMIN, "backup restore", code=REFUSED).error.split())
        destroy(cx, security.nodes)
    cx.broker.tables["acl"] = {"enabled": True}
    start_with_logins(cx, security)
    assert "without a login" not in run_as(cx, security, ADMIN, "backup restore").error


@case(fresh=True, only_chronik=True)
def a_restore_compares_the_readers_of_subjects(cx):
    security = Security(cx).attach(cx.use(cx.new_broker("broker")), acl=ACL, http={"anonymous": True})
    cx.broker.start()
    cx.topic(name="pay")
    commands.run(cx, "acl", "add", *["--user", "ann", "--operation", "all", "--topic", "pay", "--cluster", "--group", "*", "--transactional-id", "*"])
    for subject in "pay-value", "shop.Order":
        Shell(cx).register(subject, record(ITEM))
    run_as(cx, security, ADMIN, "backup create")
    destroy(cx, security.nodes)
    cx.broker.tables["acl"] = ACL | {"allow_everyone_if_no_acl_found": True}
    cx.broker.start()
    error = " ".join(run_as(cx, security, ADMIN, "backup restore", code=REFUSED).error.split())
    assert "the schemas under the ACLs of topic `shop.Order`" in error and "`pay`" not in error, error
    commands.run(cx, "acl", "add", *["--user", "ann", "--operation", "Alter", "--topic", "shop.Order"])
    run_as(cx, security, ADMIN, "backup restore")


@breadth
@case(nodes=3, only_chronik=True)
def a_restore_names_the_node_whose_acls_it_cannot_compare(cx):
    security = start_secured(cx, acl=ACL)
    produce_lines(cx, cx.topic(name="pay"), "record")
    run_as(cx, security, ADMIN, "backup create")
    line = "backup restore pay --prefix old. --replication-factor 1 --dry-run"
    assert "gets no answer" not in run_as(cx, security, ADMIN, line).error
    cx.cluster[3].stop()
    eventually(lambda: "listeners of node `3`" in run_as(cx, security, ADMIN, line, code=None).error, "the restore names the node")
