"""A command of `backup` whose wait ends early: by a signal, or because the journal does not advance."""

import signal

from harness.backups import Backups
from harness.commands import INCOMPLETE, REFUSED
from harness.context import equal, eventually
from harness.journal import Journal, produce_lines
from harness.registry import breadth, case
from harness.store import S3


@breadth
@case(fresh=True, only_chronik=True)
def a_signal_ends_a_lease_that_is_still_being_checked(cx):
    cx.use(cx.new_broker("node")).start()
    backups = Backups(cx, store := S3(cx))
    fault = store.fail("slow", methods=("HEAD",), path="/leases/", delay_s=100)
    process = backups.start("create")
    eventually(lambda: fault.hits, "the command has written its lease", 60)
    process.send_signal(signal.SIGTERM)
    store.heal()
    equal((process.wait(60), store.keys("backups/leases/")), (130, []))


@breadth
@case(fresh=True, only_chronik=True)
def no_backup_begins_while_the_store_may_carry_out_an_interrupted_deletion(cx):
    cx.use(cx.new_broker("node")).start()
    backups = Backups(cx, store := S3(cx))
    produce_lines(cx, cx.topic(), "record")
    backup = backups("create")["backup"]
    fault = store.fail("slow", methods=("POST", "DELETE"), times=1, after=1, delay_s=100)
    process = backups.start("delete", backup, "--yes")
    eventually(lambda: fault.hits, "the deletion of the chunk is on its way", 60)
    process.send_signal(signal.SIGTERM)
    equal(process.wait(60), 130)
    backups.run("create", code=REFUSED)


@breadth
@case(fresh=True, only_chronik=True)
def no_backup_begins_while_the_store_may_carry_out_the_first_attempt_of_a_deletion(cx):
    cx.use(cx.new_broker("node")).start()
    backups = Backups(cx, store := S3(cx))
    produce_lines(cx, cx.topic(), "record")
    for kind in "throttled", "away":
        backup = backups("create")["backup"]
        fault = store.fail(kind, methods=("POST", "DELETE"), times=1, after=1)
        said = backups.run("delete", backup, "--yes").error
        equal((fault.hits, "has not answered a deletion" in said), (1, kind == "away"))
    backups.run("create", code=REFUSED)


@breadth
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_restore_says_that_the_journal_has_not_reached_the_present(cx):
    journal = Journal(cx, store := S3(cx)).start()
    produce_lines(cx, topic := cx.topic(), "early")
    journal.wait()
    store.fail("forbidden", methods=("PUT",))
    produce_lines(cx, topic, "late")
    done = journal.backups.run("restore", topic, "--prefix", "copy.", code=None)
    # After a longer time the restore is refused.
    assert done.code in (INCOMPLETE, REFUSED) and "is behind" in " ".join((done.out + done.error).split()), done
