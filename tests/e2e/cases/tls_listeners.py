"""Listeners and TLS: addresses, records, certificates that must fail, and handshakes that never end."""

import contextlib
import random
import resource
import ssl
import struct
import warnings

from cryptography import x509
from cryptography.hazmat.primitives.asymmetric import rsa
from harness import http, sasl, wire
from harness.context import equal, eventually
from harness.identities import Authority
from harness.registry import breadth, case
from harness.security import Security, is_served, start_secured

OWN = {"fresh": True, "only_chronik": True}
LISTENER_NOT_FOUND = 72


def admits(security, **arguments):
    """Tells whether the SSL listener serves such a client. TLS 1.3 refuses a client after its handshake."""
    try:
        return is_served(security.connect("SSL", **arguments))
    except ssl.SSLError, ConnectionError:
        return False


def client_hello(security):
    outgoing = ssl.MemoryBIO()
    with contextlib.suppress(ssl.SSLWantReadError):
        security.tls_context().wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname="localhost").do_handshake()
    return outgoing.read()


def wait_for_log(cx, text, count=1):
    eventually(lambda: cx.broker.log_path.read_text().count(text) >= count, lambda: f"{text}\n{cx.broker.log_tail()}")


def advertised(connection):
    answer = wire.Reader(connection.request(wire.METADATA, 1, bytes(4)))
    return sorted(answer.array(lambda: (answer.int32(), answer.string(), answer.int32(), answer.string())[:3]))


@case(nodes=3, only_chronik=True)
def clients_get_the_addresses_of_their_listener(cx):
    from confluent_kafka.admin import AdminClient

    cluster = cx.new_cluster()
    security = Security(cx).attach(*cluster.nodes)
    for node in cluster.nodes:
        node.listeners[0]["advertise"] = f"localhost:{node.ports['SSL']}"
    cluster[3].listeners.pop()
    cluster.start()
    expected = [(node.node_id, "localhost", node.ports["SSL"]) for node in cluster.nodes]
    equal([advertised(security.log_in("alice", "SSL", node)) for node in cluster.nodes], [expected] * 3)
    equal(advertised(wire.Connection(cluster[1].port)), [(at.node_id, "127.0.0.1", at.port) for at in cluster.nodes])
    equal(advertised(security.log_in()), [(at, "127.0.0.1", cluster[at].ports["SASL_SSL"]) for at in (1, 2)])
    topic = cx.topic(partitions=3)
    cluster.wait_in_sync(topic)
    partitions = AdminClient(security.librdkafka()).list_topics(topic, timeout=30).topics[topic].partitions.values()
    found = sorted((partition.leader, partition.error and partition.error.code()) for partition in partitions)
    equal(found, [(-1, LISTENER_NOT_FOUND), (1, None), (2, None)])


@case(**OWN)
def records_of_all_sizes_pass_through_tls_from_memory_and_from_segments(cx):
    from confluent_kafka import TopicPartition

    security = start_secured(cx)
    equal(advertised(security.log_in()), [(1, "localhost", cx.broker.ports["SASL_SSL"])], "the name in the handshake")
    topic, chance = cx.topic(), random.Random(1)
    values = [chance.randbytes(chance.choice([1, 16_300, 70_000, 524_200, 900_000]) + extra) for extra in range(120)]
    producer = cx.producer(**security.librdkafka(), enable_idempotence=True, linger_ms=0)
    for value in values:
        producer.produce(topic, value)
    equal(producer.flush(60), 0)
    for is_restarted in (False, True):
        if is_restarted:
            cx.broker.stop()
            cx.broker.start()
        consumer = cx.consumer(**security.librdkafka(), check_crcs=True, max_partition_fetch_bytes=20 << 20)
        consumer.assign([TopicPartition(topic, 0, 0)])
        assert [record.value() for record in consumer.consume(len(values), 60)] == values
        consumer.close()


@case(**OWN)
def wrong_expired_foreign_and_revoked_certificates_are_refused(cx):
    security = start_secured(cx)
    issue = security.authority.issue
    valid, revoked = issue("alice"), issue("bob")
    assert admits(security, certificate=revoked)
    security.authority.revoke(revoked)
    wait_for_log(cx, "TLS files reloaded", 2)
    for certificate, cause in [
        (None, "no certificates"),
        (revoked, "Revoked"),
        (issue("expired", days=(-3, -1)), "certificate expired"),
        (issue("early", days=(1, 3)), "not valid yet"),
        (issue("server", purpose=x509.ExtendedKeyUsageOID.SERVER_AUTH), "extended key usage"),
        (Authority(cx.directory / "foreign").issue("alice"), "BadSignature"),
        (issue("unmapped", "CN=alice,O=Other"), 'gives a name for the subject "CN=alice,O=Other"'),
        (valid, None),
    ]:
        for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
            context = security.tls_context(certificate)
            context.maximum_version = version
            equal(admits(security, context=context), cause is None, f"{cause}, {version.name}")
        if cause:
            wait_for_log(cx, cause, 2)


@case(**OWN)
def a_requested_certificate_is_optional_but_checked(cx):
    security = start_secured(cx, tls={"client_certificates": "requested"})
    assert security.accepts()
    expired = security.connect(certificate=security.authority.issue("expired", days=(-3, -1)))
    assert not is_served(expired)
    wait_for_log(cx, "certificate expired")
    assert not is_served(security.connect(certificate=security.authority.issue("alice"))), "SASL is still required"


@case(**OWN)
def a_changed_certificate_is_used_without_a_restart(cx):
    security = start_secured(cx)
    earlier = security.log_in()
    before = http.scrape(cx.broker)("chronik_certificate_expiry_timestamp_seconds", listener="SASL_SSL")
    equal(before, ssl.cert_time_to_seconds(earlier.socket.getpeercert()["notAfter"]))
    security.node_file.write_bytes(security.node_file.read_bytes()[:-100])
    wait_for_log(cx, "the node keeps its previous TLS files")
    assert security.accepts()
    security.authority.issue("node", "CN=renewed", days=(-1, 5), key=rsa.generate_private_key(65537, 2048))
    eventually(lambda: "renewed" in str(security.log_in().socket.getpeercert()["subject"]), "the new certificate")
    assert http.scrape(cx.broker)("chronik_certificate_expiry_timestamp_seconds", listener="SASL_SSL") > before
    assert is_served(earlier)


@case(**OWN)
def downgraded_truncated_and_repeated_handshakes_are_refused(cx):
    security = start_secured(cx)
    certificate, port, hello = security.authority.issue("alice"), cx.broker.ports["SSL"], client_hello(security)
    warnings.simplefilter("ignore", DeprecationWarning)
    offers = [("TLSv1", "ALL"), ("TLSv1_1", "ALL"), ("TLSv1_2", "ALL:eNULL:!AESGCM:!CHACHA20"), ("TLSv1_2", "kRSA")]
    for count, (version, ciphers) in enumerate(offers, 1):
        context = security.tls_context(certificate)
        context.set_ciphers(f"{ciphers}:@SECLEVEL=0")
        context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
        assert not admits(security, context=context), (version, ciphers)
        wait_for_log(cx, "peer is incompatible", count)
    endless = b"\x16\3\1\0\4\1\0\xff\0" + (b"\x16\3\1\x40\0" + bytes(16_384)) * 3
    for sent in (hello + hello, endless, wire.frame(wire.header(wire.API_VERSIONS, 0, 1))):
        with wire.Connection(port) as connection:
            connection.send(sent)
            assert connection.closed_by_peer()
    wait_for_log(cx, "the client does not use TLS")
    for length in range(0, len(hello), 7):
        with wire.Connection(port) as connection:
            connection.send(hello[:length])
    # A second hello, past the encryption of an established connection.
    with security.log_in("alice", "SSL") as connection:
        assert is_served(connection)
        with open(connection.socket.fileno(), "wb", closefd=False) as raw:
            raw.write(hello)
        assert not is_served(connection)
    eventually(lambda: http.scrape(cx.broker)("chronik_kafka_connections", listener="SSL") == 0, "all have ended")
    assert admits(security, certificate=certificate)


@breadth
@case(**OWN)
def ten_thousand_unfinished_logins_cost_bounded_memory_and_others_are_served(cx):
    limit = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (limit, limit))
    security = start_secured(cx)
    earlier, hello, stalled = security.log_in(), client_hello(security), []
    before = cx.broker.resident_bytes()
    starts = [("SASL_SSL", sent) for sent in (b"", hello[:99], hello)]
    starts.append(("SASL_PLAINTEXT", struct.pack(">i", 65_000) + bytes(8000)))
    for number in range(10_000):
        protocol, sent = starts[number % len(starts)]
        stalled.append(wire.Connection(cx.broker.ports[protocol]))
        stalled[-1].send(sent)
        if number % 500 == 499:
            assert is_served(security.log_in()) and is_served(earlier)
    grown = cx.broker.resident_bytes() - before
    assert grown < 96 << 20, f"{grown >> 20} MiB"
    assert stalled[0].closed_by_peer()
    wait_for_log(cx, "too many connections have not finished their login")


@case(**OWN)
def a_listener_keeps_to_its_limit_and_unfinished_logins_cannot_fill_it(cx):
    security = Security(cx).attach(cx.use(cx.new_broker("broker")))
    cx.broker.listeners[1]["connections_max"] = 6
    cx.broker.start()
    connections = []

    def connect(logs_in):
        with contextlib.suppress(ConnectionError, EOFError):
            exchange = sasl.Exchange(security.connect("SASL_PLAINTEXT"), "OAUTHBEARER")
            connections.append(exchange.log_in("alice", security.issuer.token("alice")) if logs_in else exchange)
            return True

    for logs_in in [False] * 20 + [True] * 6:
        eventually(lambda logs_in=logs_in: connect(logs_in), "the listener has room", timeout_s=10)
    assert not connect(True) and security.accepts()
    connections.pop().connection.close()
    eventually(lambda: connect(True), "a closed connection makes room")
