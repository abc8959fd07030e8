"""The hold of a point, sent by hand."""

from harness import wire
from harness.registry import case

LIST_TRANSACTIONS, TAG = 66, 10_077
HOLD, CONFIRM = 1, 4
IS_UNBROKEN = 3


def ask(cx, action, hold_ms=0):
    """Returns the numbers of the fields that the reply has."""
    query = bytes([8, action, 24]) + wire.uvarint(hold_ms)
    with wire.Connection(cx.port) as connection:
        response = connection.request(LIST_TRANSACTIONS, 0, b"\0\1\1\1" + wire.uvarint(TAG) + wire.uvarint(len(query)) + query)
    reply, fields = wire.Reader(response.split(wire.uvarint(TAG), 1)[1]), set()
    reply.uvarint()
    while reply.position < len(reply.raw):
        key, value = reply.uvarint(), reply.uvarint()
        reply.bytes(value if key & 7 == 2 else 0)
        fields.add(key >> 3)
    return fields


@case(fresh=True, only_chronik=True)
def no_commit_is_acknowledged_during_an_unbroken_hold(cx):
    """Its producer would delete its input or commit an offset, and an exact point would have that without the output."""
    topic, producer = cx.topic(), cx.producer(transactional_id="teller")
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce(topic, "output")
    producer.flush(60)
    ask(cx, HOLD, 1000)
    assert IS_UNBROKEN in ask(cx, CONFIRM)
    ask(cx, HOLD, 1000)
    producer.commit_transaction(60)
    assert IS_UNBROKEN not in ask(cx, CONFIRM)
