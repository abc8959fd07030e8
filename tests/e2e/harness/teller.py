"""Moves money between accounts, exactly once: BOOTSTRAP TELLER TRANSFERS_PER_TRANSACTION. It ends at its first error or stall.

It reads its partition of `transfers`. Each transaction writes the new balances to a compacted changelog, the offsets of the transfers to
`done`, and the offset of its group. tests/kafka/Teller.java does the same with transaction version 2.
"""

import faulthandler
import random
import sys
import time
from collections import Counter

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition


def main(bootstrap, teller, batch):
    common, changelog = {"bootstrap.servers": bootstrap, "reconnect.backoff.max.ms": 200}, f"balances-{teller}"
    # After it has bootstrapped again, librdkafka may never return from send_offsets_to_transaction.
    common["metadata.recovery.strategy"] = "none"
    producer = Producer(common | {"transactional.id": f"teller-{teller}", "linger.ms": 0})
    producer.list_topics(timeout=30)
    producer.init_transactions(60)
    consumer = Consumer(common | {"group.id": f"teller-{teller}", "enable.auto.commit": False, "enable.partition.eof": True, "fetch.wait.max.ms": 20})
    [committed] = consumer.committed([TopicPartition("transfers", teller)], 60)
    assert committed.error is None, committed
    balances = load(consumer, changelog)
    consumer.assign([TopicPartition("transfers", teller, max(committed.offset, 0))])
    while True:
        faulthandler.dump_traceback_later(60, exit=True)
        transfers = [message for message in consumer.consume(batch, 0.1) if not message.error()]
        if not transfers:
            continue
        if random.random() < 0.2:
            producer.begin_transaction()
            producer.produce(changelog, key="0", value="1000000", partition=0)
            producer.flush(60)
            producer.abort_transaction(60)
        producer.begin_transaction()
        for transfer in transfers:
            payer, payee, amount = map(int, transfer.value().split())
            for account, change in (payer, -amount), (payee, amount):
                balances[account] += change
                producer.produce(changelog, key=str(account), value=str(balances[account]), partition=account % 2)
            producer.produce("done", value=str(transfer.offset()), partition=teller)
        offsets = [TopicPartition("transfers", teller, transfers[-1].offset() + 1)]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 60)
        producer.commit_transaction(60)
        print("committed", flush=True)
        time.sleep(0.005)


def load(consumer, changelog):
    balances, unfinished = Counter(), {0, 1}
    consumer.assign([TopicPartition(changelog, partition, OFFSET_BEGINNING) for partition in unfinished])
    # A new leader may report an end before the last marker at first, but does not list it.
    ends = [consumer.get_watermark_offsets(TopicPartition(changelog, partition), 60)[1] for partition in (0, 1)]
    while unfinished:
        message = consumer.poll(60)
        if not message.error():
            balances[int(message.key())] = int(message.value())
        elif message.error().code() == KafkaError._PARTITION_EOF and message.offset() >= ends[message.partition()]:
            unfinished.discard(message.partition())
    return balances


if __name__ == "__main__":
    main(sys.argv[1], *map(int, sys.argv[2:]))
