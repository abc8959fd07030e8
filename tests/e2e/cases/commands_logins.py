"""The commands on a broker with TLS, SASL and ACLs, and the commands `user` and `certs`."""

import json
import os
import pty
import subprocess
import termios
from dataclasses import replace

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12
from harness.applications import long_case
from harness.commands import CONFIGURATION, DENIED, DONE, NOT_FOUND, REFUSED, USAGE, document, run
from harness.context import equal, eventually
from harness.identities import write_private
from harness.logins import PASSWORD, TOKEN_URL, USER, Site, write_properties
from harness.registry import breadth, case
from harness.security import password_of, start_secured
from harness.token_endpoint import CLIENT_ID, CLIENT_SECRET

SCRAM = "SCRAM-SHA-256"
LIST = ("topic", "list")


def using(cx, properties, *arguments, **options):
    """Runs a command with these client properties. A command that retries a refusal outlasts the case."""
    file = write_properties(cx.directory / "client.properties", properties)
    ended = run(cx, *arguments, "--client-config", file, "--timeout", "1h", bootstrap=False, **options)
    assert PASSWORD not in ended.out + ended.error and "-----" not in ended.error, ended
    return ended


def fails(cx, properties, code, text, command=LIST):
    ended = using(cx, properties, *command, code=code, stdin="line\n")
    assert text in ended.error and "\nfix " in ended.error, (command, text, ended)


def certs(cx, *arguments, code=DONE):
    return run(cx, "certs", *arguments, "--dir", cx.directory / "certs", bootstrap=False, code=code)


@case(fresh=True)
def every_command_logs_in_and_explains_a_refusal(cx):
    site = Site(cx, acls=True)
    good = site.login("SASL_SSL", SCRAM).librdkafka()
    commands = [
        ("topic", "create", "new"),
        ("topic", "describe", site.topic),
        ("produce", site.topic),
        ("consume", site.topic, "--group", "readers", "--from", "start", "-n", 1),
        ("group", "describe", "readers"),
        ("user", "add", "bob"),
        ("bench", "end-to-end", "--records", 20_000, "--batch", 500, "--warmup", "0s"),
    ]
    of_nodes = [("cluster", "status"), ("cluster", "list-nodes")] if cx.against == "chronik" else []
    for command in commands + of_nodes:
        fails(cx, good | {"sasl.password": "wrong"}, DENIED, f"the login of `alice` with {SCRAM} failed", command)
        fails(cx, good | {"security.protocol": "SSL"}, CONFIGURATION, "requires a SASL login", command)
        fails(cx, good, DENIED, "chronik-server acl add", command)
    for resource in (["--cluster"], ["--topic", "*"], ["--group", "*"]):
        run(cx, "acl", "add", "--user", USER, "--operation", "All", *resource)
    # A broker that has a later topic has the ACLs too.
    cx.topic()
    for command in commands:
        using(cx, good, *command, stdin="line\n")
    line = ["chronik-server", "consume", "--client-config", cx.directory / "client.properties", "ne"]
    eventually(lambda: run(cx, "complete-names", "--", *line, bootstrap=False).out == "new\n", "the name is completed")


@case(fresh=True)
def wrong_protocols_and_certificates_are_explained(cx):
    site = Site(cx)
    tls, scram = site.login("SSL").librdkafka(), site.login("SASL_SSL", SCRAM).librdkafka()
    fails(cx, {"bootstrap.servers": site.addresses["SSL"]}, CONFIGURATION, "the listener requires TLS")
    fails(cx, tls | {"bootstrap.servers": cx.bootstrap}, CONFIGURATION, "probably does not use TLS")
    fails(cx, scram | {"bootstrap.servers": site.addresses["SSL"]}, CONFIGURATION, "does not use SASL")
    mutual = tls | {"bootstrap.servers": site.addresses["MUTUAL"]}
    for store in ("", site.foreign / "alice.keystore.pem"):
        fails(cx, mutual | {"ssl.keystore.location": store}, DENIED, "requires a valid client certificate")
    by_name = tls | {"bootstrap.servers": f"localhost:{site.ports['SSL']}"}
    fails(cx, by_name, DENIED, "must name the host")
    for off in ("", "none"):
        unchecked = by_name | {"ssl.endpoint.identification.algorithm": off}
        using(cx, unchecked, *LIST)
        fails(cx, unchecked | {"ssl.ca.location": site.foreign / "ca.crt"}, DENIED, "no authority that this client trusts")
    certs(cx, "revoke", "node", "--yes")
    fails(cx, tls | {"ssl.crl.location": site.certs / "ca.crl"}, DENIED, "Revoked")


@breadth
@case(fresh=True)
def client_properties_in_all_forms(cx):
    site = Site(cx)
    base = {"bootstrap.servers": site.addresses["MUTUAL"], "security.protocol": "ssl"}
    texts = [(site.certs / name).read_text().strip() for name in ("ca.crt", "alice.crt", "alice.key")]
    java = ("ssl.truststore.certificates", "ssl.keystore.certificate.chain", "ssl.keystore.key")
    for names, line_end in ((java, " \\\n  "), (java, "\\\r\n"), (("ssl.ca.pem", "ssl.certificate.pem", "ssl.key.pem"), "\\n")):
        inline = {name: text.replace("\n", line_end) for name, text in zip(names, texts, strict=True)}
        equal(using(cx, base | inline, *LIST).error, "")
    file = cx.directory / "client.properties"
    file.chmod(0o644)
    warned = using(cx, base | inline, *LIST, "-X", f"sasl.password={PASSWORD}").error
    assert f"can read {file}" in warned and "list of processes" in warned, warned

    write_properties(file, base | {"ssl.keystore.location": site.certs / "alice.keystore.pem"})
    environment = os.environ | {"CHRONIK_CLIENT_CONFIG": str(file), "SSL_CERT_FILE": str(site.certs / "ca.crt")}
    subprocess.run([os.environ["E2E_SERVER"], *LIST, "-b", site.addresses["MUTUAL"]], env=environment, check=True)

    key, locked = serialization.load_pem_private_key(texts[2].encode(), None), serialization.BestAvailableEncryption(b"secret")
    for content, advice in (
        (bytes.fromhex("cececece00000002"), "keytool -importkeystore"),
        (pkcs12.serialize_key_and_certificates(b"alice", key, x509.load_pem_x509_certificate(texts[1].encode()), None, locked), "it is a PKCS12"),
        (key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, locked), "the key is encrypted"),
        ((site.certs / "node.key").read_bytes(), "does not belong to the client certificate"),
    ):
        (cx.directory / "store").write_bytes(content)
        fails(cx, site.login("MUTUAL").librdkafka() | {"ssl.key.location": cx.directory / "store"}, CONFIGURATION, advice)
    unclosed = {"sasl.jaas.config": f'Module required username="alice" password="{PASSWORD}'}
    fails(cx, site.login("SASL_SSL", SCRAM).java(cx.directory) | unclosed, CONFIGURATION, "sasl.jaas.config is malformed")

    oauth = site.login("SASL_SSL", "OAUTHBEARER").librdkafka() | {TOKEN_URL: site.provider.serve()}
    oauth["sasl.jaas.config"] = f'Module required clientId="{CLIENT_ID}" clientSecret="{CLIENT_SECRET}" scope="a b&c" extension_pool="1";'
    against = ["--against", cx.bootstrap, "--against-client-config", os.devnull, "--rounds", 1]
    using(cx, oauth, "bench", "produce", "--records", 100, "--producers", 3, "--warmup", "0s", *against)
    equal(site.provider.forms, ["grant_type=client_credentials&scope=a+b%26c"], "one token serves all connections")
    fails(cx, oauth | {"sasl.oauthbearer.client.secret": "wrong"}, DENIED, "401 Unauthorized, invalid_client")


def on_terminal(cx, arguments, *entries):
    """Types an entry at each prompt. Returns the exit code and the screen."""
    screen, terminal = pty.openpty()
    process = cx.own(subprocess.Popen([os.environ["E2E_SERVER"], *arguments, "-b", cx.bootstrap], stdin=terminal, stderr=terminal))
    shown = ""
    for number, entry in enumerate(entries):
        while shown.count(": ") <= number:
            shown += os.read(screen, 4096).decode()
        os.write(screen, entry.encode())
    process.wait(60)
    assert termios.tcgetattr(terminal)[3] & termios.ECHO, "the echo is restored"
    return process.returncode, shown


@case(fresh=True)
def users_are_added_changed_and_deleted(cx):
    site = Site(cx)

    def logs_in(password, mechanism=SCRAM):
        login = replace(site.login("SASL_SSL", mechanism), user="bob", secret=password)
        return {DONE: True, DENIED: False}[using(cx, login.librdkafka(), *LIST, code=None).code]

    add = ("user", "add", "bob")
    for unusable in ("", "\n", "two\nlines\n", "space \n", "x" * 5000):
        run(cx, *add, stdin=unusable, code=USAGE)
    equal(on_terminal(cx, add, "typed\n", "other\n")[0], USAGE)
    equal(on_terminal(cx, add, "ty\x03")[0], 130)
    run(cx, *add, "--write-client-config", site.certs / "ca.crt", stdin="x", code=REFUSED)
    run(cx, "user", "passwd", "bob", stdin="x", code=NOT_FOUND)
    equal(on_terminal(cx, add, "typed\n", "typed\n"), (DONE, "New password for bob: \r\nRepeat it: "))
    run(cx, *add, stdin="other", code=REFUSED)
    run(cx, *add, "--if-not-exists", stdin="other")
    assert logs_in("typed") and logs_in("typed", "SCRAM-SHA-512")

    run(cx, "user", "passwd", "bob", "--mechanism", SCRAM, "--iterations", 5000, stdin="\ufeffsecond\r\n")
    equal([logs_in("second"), logs_in("typed"), logs_in("typed", "SCRAM-SHA-512")], [True, False, False])
    run(cx, "user", "passwd", "bob", stdin="third")
    eventually(lambda: logs_in("third"), "the new password holds")
    run(cx, "user", "delete", "bob", code=REFUSED)
    run(cx, "user", "delete", "bob", "typo", "--yes", code=NOT_FOUND)
    equal(document(cx, "user", "list")[1], {"name": "bob", "credentials": [{"mechanism": SCRAM, "iterations": 5000}]})
    run(cx, "user", "delete", "bob", USER, "typo", "--yes", "--if-exists")
    equal((document(cx, "user", "list"), logs_in("third")), ([], False))


@case(fresh=True, only_chronik=True)
def the_printed_configuration_works_and_certificates_are_renewed_and_revoked(cx):
    directory, node = cx.directory / "certs", cx.new_broker("broker")
    for wrong in (["--client", "../x"], ["--client", "ca"], ["--node", "n=host:9092"], ["--node", "a", "--client", "A"]):
        certs(cx, "create", *wrong, code=USAGE)
    certs(cx, "show", code=NOT_FOUND)
    printed = [line for line in certs(cx, "create", "--client", USER).out.splitlines() if line.startswith("  ")]
    before = {file: file.read_text() for file in directory.iterdir()}
    secrets = [file for file, text in before.items() if "PRIVATE KEY" in text] + [directory / "cluster.secret"]
    equal([file.stat().st_mode & 0o777 for file in secrets], [0o600] * 5)
    certs(cx, "create", code=REFUSED)
    certs(cx, "add", "--client", f"bob,{USER}", code=REFUSED)
    certs(cx, "revoke", USER, code=REFUSED)
    assert {file: file.read_text() for file in directory.iterdir()} == before

    node.prepare()
    config, written = node.directory / "chronik.toml", cx.directory / "app.properties"
    printed += ["[sasl]", 'admin_user = "admin"', f'admin_password_file = "{write_private(cx.directory / "password", PASSWORD.encode())}"']
    config.write_text(config.read_text() + "\n".join([*printed, f'mechanisms = ["{SCRAM}"]']).replace('"SSL"', '"SASL_SSL"'))
    node.launch()
    eventually(lambda: run(cx, "topic", "create", "t", "-c", config, bootstrap=False, code=None).code == DONE, node.log_tail)
    run(cx, "user", "add", "app", "-c", config, "--write-client-config", written, bootstrap=False, stdin="of-app")
    assert written.stat().st_mode & 0o777 == 0o600 and PASSWORD not in written.read_text()
    # The administrator's password goes only to the nodes of the configuration.
    run(cx, *LIST, "-c", config, bootstrap=node.bootstrap, code=CONFIGURATION)

    def attempt(store, *more):
        return run(cx, *LIST, "--client-config", written, "-X", f"ssl.keystore.location={store}", *more, bootstrap=False, code=None)

    new = directory / "alice.keystore.pem"
    old = write_private(cx.directory / "old.pem", new.read_bytes())
    assert f"does not offer PLAIN, only {SCRAM}" in attempt(new, "-X", "sasl.mechanism=PLAIN").error
    certs(cx, "renew", USER, "node=127.0.0.1,kafka.example.com")
    equal((attempt(old).code, attempt(new).code), (DONE, DONE))
    certs(cx, "revoke", USER, "--replaced", "--yes")
    eventually(lambda: attempt(old).code == DENIED, "the replaced certificate is refused")
    equal(attempt(new).code, DONE)
    certs(cx, "revoke", USER, "--yes")
    certs(cx, "renew", "--all", "--days", 10)
    certs(cx, "add", "--client", "bob")
    eventually(lambda: attempt(new).code == DENIED, "the revoked certificate is refused")
    equal((attempt(old).code, attempt(directory / "bob.keystore.pem").code), (DENIED, DONE))
    shown = [(found["name"], found["state"], found["hosts"]) for found in json.loads(certs(cx, "show", "-o", "json").out)]
    equal(shown[1:], [(USER, "revoked", []), ("node", "expiring", ["127.0.0.1", "kafka.example.com", "node"]), ("bob", "valid", [])])


@breadth
@case(fresh=True)
def a_consumer_ends_when_its_user_is_deleted(cx):
    site = Site(cx, session_s=2)
    run(cx, "produce", site.topic, stdin="line\n")
    command = [os.environ["E2E_SERVER"], "consume", site.topic, "--from", "start", "--timeout", "1h"]
    file = site.login("SASL_SSL", SCRAM).java_file(cx.directory)
    consumer = cx.own(subprocess.Popen([*command, "--client-config", file], stdout=subprocess.PIPE))
    equal(consumer.stdout.readline(), b"line\n")
    run(cx, "user", "delete", USER, "--yes")
    equal(consumer.wait(60), DENIED)


@case(nodes=3, only_chronik=True)
def commands_reach_all_nodes_through_a_secured_listener(cx):
    security, topic = start_secured(cx), cx.topic(3)
    admin = security.librdkafka()
    eventually(lambda: using(cx, admin, "cluster", "status", code=None).out.count(" up ") == 3, "all nodes answer the status")
    eventually(lambda: using(cx, admin, "user", "add", "bob", stdin=password_of("bob"), code=None).code == DONE, "the cluster stores users")
    eventually(lambda: all(security.accepts("bob", node=node) for node in cx.cluster.nodes), "all nodes know the user")
    equal(len(json.loads(using(cx, admin, "cluster", "list-nodes", "-o", "json").out)["nodes"]), 3)
    for partition in range(3):
        using(cx, security.librdkafka("bob"), "produce", topic, "--partition", partition, stdin=f"{partition}\n")
    equal(sorted(using(cx, security.librdkafka("bob"), "consume", topic, "-n", 3).out.split()), ["0", "1", "2"])


@long_case()
def bench_outlasts_its_sessions(cx):
    """`bench` never reconnects, so it ends well only if it has logged in again."""
    login = Site(cx, session_s=10).login("SASL_SSL", SCRAM)
    using(cx, login.librdkafka(), "bench", "end-to-end", "--rate", 500, "--batch", 10, "--duration", "16s")
