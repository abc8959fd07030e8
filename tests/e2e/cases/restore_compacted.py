"""The journal has every value of a compacted topic, so its restore is larger than the original."""

import os

from harness import commands
from harness.backups import MIB, records
from harness.context import equal, eventually
from harness.journal import Journal
from harness.records import produce_all
from harness.registry import case
from harness.store import Directory


@case(fresh=True, only_chronik=True)
def retention_by_size_waits_for_the_compaction_of_restored_records(cx):
    journal = Journal(cx, Directory(cx))
    cx.broker.settings |= {"log.retention.check.interval.ms": "20", "log.cleaner.backoff.ms": "1000"}
    journal.start().wait()
    topic = cx.topic(configs={"cleanup.policy": "compact,delete", "retention.bytes": str(3 * MIB), "segment.bytes": str(MIB)})
    producer = cx.producer()
    produce_all(producer, topic, [("cold", "only value")])
    for _ in range(8):
        produce_all(producer, topic, [("hot", os.urandom(100_000)) for _ in range(12)])
        journal.wait()
        commands.run(cx, "compact", "-d", cx.broker.data_dir, bootstrap=False)
    commands.run(cx, "topic", "delete", topic, "--yes")
    equal(journal.backups("restore", topic)["lacks"], [])
    eventually(lambda: len(records(cx, topic)) < 30, "the restored log is compacted")
    equal(records(cx, topic)[0].value, b"only value")
    # Distinct keys stay beyond the limit, and retention applies to them.
    produce_all(producer, topic, [(str(key), os.urandom(100_000)) for key in range(70)])
    eventually(lambda: records(cx, topic)[0].value != b"only value", "retention goes on")
