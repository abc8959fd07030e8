"""The web console: a small shop's data for its pages, and the browser that runs the scenarios of tests/console."""

import base64
import json
import math
import os
import random
import subprocess
import threading
import time
from http.client import HTTPConnection
from pathlib import Path

from confluent_kafka import TopicPartition

from harness import acls, share
from harness.context import equal, eventually
from harness.security import ADMIN, password_of

ROOT = Path(__file__).parents[3]
ORDERS, PARTITIONS, FIRST_ORDER = 3000, 6, 3991
MARKUP = '<img src="x" onerror="alert(1)"><b id="injected">bold</b>'
REFUND = 'syntax = "proto3";\npackage shop;\n\nmessage Refund {\n  int64 order_id = 1;\n  string reason = 2;\n}\n'


def drive(node, *scenarios, arguments=()):
    """Runs scenarios one after the other, in one window."""
    command = ["node", ROOT / "tests/console/run.js", ",".join(scenarios), node.http_port, *arguments]
    assert "E2E_CONSOLE_TOOLS" in os.environ, 'the case needs @needs("browser")'
    equal(subprocess.run(list(map(str, command)), check=False).returncode, 0, "the exit code of the browser test")


class Shop:
    """Writes the data. `has_logins`: the HTTP port demands a password, and the nodes have ACLs."""

    def __init__(self, cx, node, has_logins=False):
        self.cx, self.node, self.has_logins = cx, node, has_logins
        self.random = random.Random(1)
        self.producer = cx.producer()
        self.is_closed = threading.Event()
        self.threads = []
        cx.own(self)

    def fill(self):
        self.write_orders()
        self.write_odd_records()
        equal(self.producer.flush(60), 0, "records that were not delivered")
        self.register_schemas()
        self.start_groups()
        self.add_access()
        self.open_transaction()
        return self

    def kill(self):
        self.is_closed.set()
        for thread in self.threads:
            thread.join(10)

    def call(self, method, path, body):
        headers = {"Content-Type": "application/json"}
        if self.has_logins:
            headers["Authorization"] = "Basic " + base64.b64encode(f"{ADMIN}:{password_of(ADMIN)}".encode()).decode()
        connection = HTTPConnection("127.0.0.1", self.node.http_port, timeout=60)
        connection.request(method, path, json.dumps(body), headers)
        with connection.getresponse() as response:
            assert response.status < 300, f"{method} {path}: {response.status} {response.read()}"

    def write_orders(self):
        """Order 4711 is at offset 120 of partition 0, and has one payment. The payment provider fails for a while."""
        cx, pick = self.cx, self.random
        cx.topic(PARTITIONS, {"retention.ms": "2592000000"}, "orders")
        cx.topic(3, name="payments")
        cx.topic(3, {"cleanup.policy": "compact"}, "customers")
        began_ms = int(time.time() - 3 * 3600) * 1000
        for index in range(ORDERS):
            progress = index / ORDERS
            time_ms = began_ms + int(3 * 3600_000 * (progress + 0.03 * math.sin(4 * math.pi * progress))) + pick.randrange(900)
            is_declined = pick.random() < 0.1 + 0.75 * math.exp(-(((progress - 0.68) / 0.06) ** 2))
            number, customer = FIRST_ORDER + index, f"cust-{pick.randrange(100, 400)}"
            order = {
                "order_id": number,
                "status": "declined" if is_declined else pick.choices(["paid", "shipped", "refunded"], [12, 7, 1])[0],
                "total": round(pick.uniform(5, 240), 2),
                "method": pick.choices(["card", "paypal", "sepa"], [7, 2, 1])[0],
                "customer": {"id": customer, "country": pick.choices(["DE", "FR", "NL", "US", "PL"], [8, 5, 3, 3, 1])[0]},
                "items": [{"sku": f"sku-{pick.randrange(10, 99)}", "count": pick.randint(1, 3)} for _ in range(pick.randint(1, 2))],
            }
            headers = {"trace-id": f"{pick.getrandbits(64):016x}"}
            self.producer.produce("orders", json.dumps(order), customer, index % PARTITIONS, timestamp=time_ms, headers=headers)
            if index % 3 == 0:
                payment = {"order_id": number, "amount": order["total"], "currency": "EUR", "provider": order["method"]}
                self.producer.produce("payments", json.dumps(payment), str(number), timestamp=time_ms + 400)
            if index % 10 == 0:
                self.producer.produce("customers", json.dumps(order["customer"]), customer, timestamp=time_ms - 900)

    def write_odd_records(self):
        topic, markup = self.cx.topic(name="odd"), json.dumps(MARKUP)
        value = f'{{"id":9223372036854775807,"price":1.10,{markup}:{markup},"note":"\\u00e9\\n😀 injected","tags":[]}}'
        time_ms = int(time.time() - 3600) * 1000
        self.producer.produce(topic, value, MARKUP, headers={MARKUP: MARKUP}, timestamp=time_ms)
        for value in ['{"id":9223372036854775806}', f"</script>{MARKUP}", bytes(range(255, -1, -1)), None, "[" * 20_000 + "]" * 20_000, '{"cut', "x" * 500_000]:
            self.producer.produce(topic, value, b"\x00\xff\x00\x2a", timestamp=time_ms)

    def register_schemas(self):
        order_id, status = {"name": "order_id", "type": "long"}, {"name": "status", "type": "string"}
        carrier = {"name": "carrier", "type": "string", "default": "unknown"}
        for fields in ([order_id, status, {"name": "weight_grams", "type": "int"}], [order_id, status, {"name": "weight_grams", "type": "long"}, carrier]):
            schema = {"type": "record", "name": "Shipment", "namespace": "shop", "fields": fields}
            self.call("POST", "/subjects/shipments-value/versions", {"schema": json.dumps(schema)})
        self.call("POST", "/subjects/refunds-value/versions", {"schema": REFUND, "schemaType": "PROTOBUF"})
        self.cx.topic(name="shipments")
        shipments = [{"order_id": 6000 + index, "status": "sent", "weight_grams": 350 + 17 * index, "carrier": "DHL"} for index in range(5)]
        records = [{"key": str(shipment["order_id"]), "value": {"json": shipment, "subject": "shipments-value"}} for shipment in shipments]
        self.call("POST", "/api/v1/topics/shipments/records", {"records": records})

    def start_groups(self):
        """Starts a group of each kind. `analytics` has no members, and has read 100 records of each partition."""
        cx = self.cx
        for group, offset in (("analytics", 100), ("billing", ORDERS // PARTITIONS - 3)):
            consumer = cx.consumer(group)
            consumer.commit(offsets=[TopicPartition("orders", partition, offset) for partition in range(PARTITIONS)], asynchronous=False)
            consumer.close()
        self.keep_member("billing", "orders", "classic")
        self.keep_member("fraud-check", "payments", "consumer")
        queue = share.Group(cx, "shipments")
        queue.name = "label-printers"
        share.Member(queue)
        nodes = cx.cluster.nodes if cx.nodes > 1 else [self.node]
        acls.anonymous(*nodes).do("StreamsGroupHeartbeat", acls.streams_heartbeat("customer-totals", SourceTopics=["customers"]))

    def keep_member(self, group, topic, protocol):
        consumer, has_joined = self.cx.consumer(group, client_id=f"{group}-1", group_protocol=protocol), threading.Event()
        consumer.subscribe([topic], on_assign=lambda *_: has_joined.set())

        def poll():
            while not self.is_closed.is_set():
                consumer.consume(1000, 0.2)

        self.threads.append(threading.Thread(target=poll, daemon=True))
        self.threads[-1].start()
        eventually(has_joined.is_set, f"{group} has a member")

    def add_access(self):
        for user in ("alice", "checkout"):
            self.call("PUT", f"/api/v1/users/{user}", {"password": password_of(user)})
        self.call("PATCH", "/api/v1/quotas", {"entity": {"user": "checkout"}, "limits": {"producer_byte_rate": 10 << 20}})
        if self.has_logins:
            rights = [("alice", "Read", "Topic", "orders"), ("alice", "Read", "Group", "billing"), ("checkout", "Write", "Topic", "orders")]
            rules = [{"principal": f"User:{user}", "operation": operation, "resource": kind, "name": name} for user, operation, kind, name in rights]
            self.call("POST", "/api/v1/acls", {"acls": rules})

    def open_transaction(self):
        topic = self.cx.topic(name="stock")
        self.transactional = self.cx.producer(transactional_id="checkout-1", transaction_timeout_ms=900_000)
        self.transactional.init_transactions(60)
        self.transactional.begin_transaction()
        self.transactional.produce(topic, "reserved")
        equal(self.transactional.flush(60), 0, "records that were not delivered")
