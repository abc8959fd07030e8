"""Share groups and partitions that are added to their topics."""

from confluent_kafka import ShareConsumer
from confluent_kafka.admin import NewPartitions
from harness.context import equal, eventually
from harness.records import produce_all
from harness.registry import case
from harness.share import Group


@case(fresh=True, only_chronik=True)
def a_group_reads_an_added_partition_from_its_start(cx):
    """Also if the partition is added while the group has no members, and the node restarts."""
    topic, producer = cx.topic(partitions=2), cx.producer()
    produce_all(producer, topic, [(None, "before the group")], partition=1)
    group = Group(cx, topic)

    def read_until(value, before_each_poll):
        consumer, values = ShareConsumer({"bootstrap.servers": cx.bootstrap, "group.id": group.name}), set()
        consumer.subscribe([topic])

        def has_arrived():
            before_each_poll()
            values.update(message.value() for message in consumer.poll(0.2) if not message.error())
            return value in values

        eventually(has_arrived, f"the group gets {value}", timeout_s=60)
        consumer.close()
        return values

    first = read_until(b"running", lambda: produce_all(producer, topic, [(None, "running")], partition=0))
    cx.admin().create_partitions([NewPartitions(topic, 3)])[topic].result(30)
    cx.broker.stop()
    cx.broker.start()
    produce_all(cx.producer(), topic, [(None, "added")], partition=2)
    equal(first | read_until(b"added", lambda: None), {b"running", b"added"})
