"""`repair` gives up records in the middle of a log, which a backup or a journal has."""

from harness import commands
from harness.backups import Backups, records, run_as
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines, restored_values
from harness.records import produce_all
from harness.registry import breadth, case
from harness.security import start_secured
from harness.store import Directory
from harness.topics import placed_topic

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 300}
VALUES = ["first", "the lost value", "last"]


def fill(cx, topic):
    producer = cx.producer(compression_type="none")
    for number, value in enumerate(VALUES):
        produce_all(producer, topic, [(str(number), value)])
    return topic


def damage_and_repair(cx, node, *flags):
    node.stop()
    commands.run(cx, "compact", "-d", node.data_dir, bootstrap=False)
    for path in (node.data_dir / "topics").rglob("*.log"):
        path.write_bytes(path.read_bytes().replace(b"the lost value", b"the LOST value"))
    advice = "--full before these partitions move"
    remarks = [commands.run(cx, "repair", "-d", node.data_dir, "--accept-data-loss", *flags, bootstrap=False).error for _ in range(2)]
    equal([advice in " ".join(remark.split()) for remark in remarks], [True, False], "advice after a loss, and without one")


def give_up_the_middle(cx):
    damage_and_repair(cx, cx.broker)
    cx.broker.start()


def keeps_the_last_copy(cx, policy, *options):
    backups = Backups(cx, Directory(cx))
    fill(cx, cx.topic(name="orders", configs={"cleanup.policy": policy}))
    first = backups("create")["backup"]
    give_up_the_middle(cx)
    warnings = ["`repair` has given up" in " ".join(backups.run("create", *options).error.split()) for _ in range(2)]
    equal(warnings, [True, False])
    said = " ".join(backups.run("delete", "--keep", 1, "--yes").error.split())
    assert f"backup {first} stays, because it has records" in said and "cleanup.policy" not in said, said
    backups("verify", first)


@case(**OWN)
def the_rotation_keeps_the_last_backup_of_given_up_keys(cx):
    keeps_the_last_copy(cx, "compact")


@breadth
@case(**OWN)
def a_full_backup_notes_given_up_records_too(cx):
    keeps_the_last_copy(cx, "delete", "--full")


@breadth
@case(nodes=3, only_chronik=True, timeout_s=400)
def the_last_copy_stays_after_the_repaired_partition_has_moved(cx):
    backups, holders = Backups(cx, Directory(cx)), [cx.cluster[1], cx.cluster[3]]
    topic = fill(cx, placed_topic(cx, [[1, 3]], configs={"cleanup.policy": "compact"}))
    first = backups("create")["backup"]
    for node in holders:
        damage_and_repair(cx, node, "--force")
    cx.cluster.come_back(holders)
    cx.cluster.wait_in_sync(topic)
    assert f"backup {first} has records" in backups.run("create", "--full").error
    commands.run(cx, "cluster", "move", "-t", topic, "-p", 0, "--to", 2, "--yes")
    eventually(lambda: not [path for node in holders for path in node.data_dir.rglob("given-up")], "the nodes forget the offsets", timeout_s=100)
    for _ in range(2):
        backups("create")
        assert f"backup {first} stays" in backups.run("delete", "--keep", 1, "--yes").error
    backups("restore", "--backup", first, "--prefix", "saved.")
    equal([record.value.decode() for record in records(cx, f"saved.{topic}")], VALUES)


@breadth
@case(**OWN)
def a_job_that_may_only_describe_the_cluster_learns_of_a_repair(cx):
    security = start_secured(cx, acl={"enabled": True, "super_users": "User:ANONYMOUS"})
    security.add_user("job")
    fill(cx, cx.topic(name="orders", configs={"cleanup.policy": "compact"}))
    commands.run(cx, "acl", "add", "--user", "job", "--operation", "Read", "--operation", "DescribeConfigs", "--topic", "orders")
    commands.run(cx, "acl", "add", "--user", "job", "--operation", "Describe", "--cluster")
    create = "backup create orders --skip groups,settings,users,acls,quotas"
    run_as(cx, security, "job", create)
    give_up_the_middle(cx)
    assert "`repair` has given up" in " ".join(run_as(cx, security, "job", create).error.split())


@breadth
@case(**OWN)
def a_backup_that_has_not_learnt_of_a_repair_hides_it_from_no_later_one(cx):
    backups, node = Backups(cx, Directory(cx)), cx.broker
    fill(cx, cx.topic(name="orders", configs={"cleanup.policy": "compact"}))
    first = backups("create")["backup"]
    give_up_the_middle(cx)
    [path] = node.data_dir.rglob("given-up")
    for source, target in (path, cx.directory / "aside"), (cx.directory / "aside", path):
        node.stop()
        source.rename(target)
        path.with_name(".given-up.copy").unlink(missing_ok=True)
        node.start()
        said = backups.run("create").error
        equal(f"backup {first} has records" in said, target == path)


def reports_one_gap(cx, is_in_base):
    journal = Journal(cx, Directory(cx), base_interval="1s" if is_in_base else "1h").start()
    topic = cx.topic(name="orders")
    journal.wait()
    fill(cx, topic)
    journal.wait()

    def await_bases(count):
        for _ in range(count):
            known = journal.head()["base_id"]
            eventually(lambda known=known: produce_lines(cx, topic, "more") or journal.head()["base_id"] != known, "a base is adopted", 90)

    await_bases(2 * is_in_base)
    before = journal.wait()
    journal.attach(cx.broker, base_interval="1s")
    give_up_the_middle(cx)
    await_bases(3)
    journal.problem("BACKUP_GAP", "offsets 1 to 1 of orders-0 were given up")
    equal(len(journal.backups("verify")["gaps"]), 1)
    equal(restored_values(cx, journal, topic, "--until", before)[:3], VALUES)


@case(**OWN)
def a_base_that_drops_given_up_records_is_a_gap(cx):
    reports_one_gap(cx, is_in_base=True)


@breadth
@case(**OWN)
def so_is_one_that_drops_records_of_entries(cx):
    reports_one_gap(cx, is_in_base=False)
