"""Certificates and stores as Kafka's guides make them, credentials that are withdrawn, and files that change."""

import ssl

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import pkcs12
from harness import sasl
from harness.acls import reload
from harness.commands import CONFIGURATION, run
from harness.context import equal, eventually
from harness.identities import PEM, Authority, write_private
from harness.logins import write_properties
from harness.registry import case
from harness.security import ADMIN, Security, is_served, start_secured

OWN = {"fresh": True, "only_chronik": True}


def admits(security, certificate, version=ssl.TLSVersion.TLSv1_3):
    context = security.tls_context(certificate)
    context.maximum_version = version
    try:
        return is_served(security.connect("SSL", context=context))
    except ssl.SSLError, ConnectionError:
        return False


def wait_for_log(cx, text):
    eventually(lambda: text in cx.broker.log_path.read_text(), lambda: f"{text}\n{cx.broker.log_tail()}")


def prepared(cx, **tables):
    return Security(cx).attach(cx.use(cx.new_broker("broker")), **tables)


def parts(file):
    return serialization.load_pem_private_key(file.read_bytes(), None), x509.load_pem_x509_certificate(file.read_bytes())


@case(**OWN)
def version_1_and_self_signed_certificates_are_accepted(cx):
    security = prepared(cx)
    authority, own = security.authority, Authority(cx.directory / "own")
    security.node_file.write_bytes(authority.issue_version_1("localhost").read_bytes())
    self_signed = own.issue("Test CA", key=own.key)
    trusted = cx.broker.tables["tls"]["ca_file"] = cx.directory / "trusted.pem"
    trusted.write_bytes(authority.ca_file.read_bytes() + parts(self_signed)[1].public_bytes(PEM))
    cx.broker.start()
    old = authority.issue_version_1("alice")
    for version in (ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3):
        equal([admits(security, file, version) for file in (old, self_signed, own.issue(ADMIN))], [True, True, False])
    tls = {"security.protocol": "SSL", "ssl.truststore.location": authority.ca_file, "ssl.keystore.location": old}
    file = write_properties(cx.directory / "client.properties", tls)
    run(cx, "topic", "list", "--client-config", file, bootstrap=f"localhost:{cx.broker.ports['SSL']}")

    weak = authority.issue("weak", key=rsa.generate_private_key(65537, 1024))
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.set_ciphers("DEFAULT:@SECLEVEL=0")
    context.load_verify_locations(authority.ca_file)
    context.load_cert_chain(weak)
    assert not is_served(security.connect("SSL", context=context))
    wait_for_log(cx, "Fix: issue a certificate for a new key: openssl req")


@case(**OWN)
def nodes_and_commands_read_the_stores_of_kafka(cx):
    security = prepared(cx)
    authority = x509.load_pem_x509_certificate(security.authority.ca_file.read_bytes())
    locked = serialization.BestAvailableEncryption

    def secret(name, content):
        return write_private(cx.directory / name, content)

    def store(name, key, certificate):
        content = pkcs12.serialize_key_and_certificates(b"entry", key, certificate, [authority], locked(name.encode()))
        return secret(f"{name}.p12", content), secret(f"{name}.password", f"{name}\n".encode())

    def encrypted(name, key, certificate):
        content = key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, locked(name.encode()))
        return secret(f"{name}.pem", content + certificate.public_bytes(PEM)), secret(f"{name}.password", name.encode())

    node, alice, tls = parts(security.node_file), parts(security.authority.issue("alice")), cx.broker.tables["tls"]
    tls["cert_file"], tls["keystore_password_file"] = store("node", *node)
    tls["ca_file"], tls["truststore_password_file"] = store("trust", None, None)
    cx.broker.listeners[2]["cert_file"], cx.broker.listeners[2]["key_password_file"] = map(str, encrypted("key", *node))
    cx.broker.start()
    assert security.accepts()

    base = {"security.protocol": "SSL", "ssl.truststore.location": tls["ca_file"], "ssl.truststore.password": "trust"}
    for name, file in (("ssl.keystore.password", store("alice", *alice)), ("ssl.key.password", encrypted("alice", *alice))):

        def attempt(password, name=name, file=file[0], **options):
            properties = base | {"ssl.keystore.location": file, name: password}
            config = write_properties(cx.directory / "client.properties", properties)
            return run(cx, "topic", "list", "--client-config", config, bootstrap=security.bootstrap("SSL"), **options)

        attempt("alice")
        refused = attempt("mistyped", code=CONFIGURATION).error
        assert "is wrong" in refused and name in refused and "mistyped" not in refused, refused


@case(**OWN)
def connections_end_when_their_certificate_is_revoked_or_their_user_deleted(cx):
    security = start_secured(cx, tls={"client_certificates": "requested"})
    for user in ("alice", "bob"):
        security.add_user(user)
    stolen = security.authority.issue("stolen")
    context = security.tls_context(stolen)
    context.maximum_version = ssl.TLSVersion.TLSv1_2
    certified, with_login = security.connect("SSL", context=context), security.connect(certificate=stolen)
    sasl.Exchange(with_login, "PLAIN").log_in("bob", security.secret("bob", "PLAIN"))
    of_alice = [security.log_in("alice", mechanism) for mechanism in (*sasl.DIGESTS, "PLAIN")]
    others = [security.log_in("alice", "OAUTHBEARER"), security.log_in("alice", "SSL"), security.log_in("bob")]
    others.append(security.log_in())
    assert all(map(is_served, [certified, with_login, *of_alice, *others]))
    assert not certified.socket.session.id and not certified.socket.session.has_ticket, "no session can be resumed"

    equal(sasl.alter_user(of_alice[0], "alice", None), 0, "the response to the deletion of the own user")
    assert all(connection.closed_by_peer() for connection in of_alice)
    assert is_served(certified) and is_served(with_login)
    security.authority.revoke(stolen)
    assert certified.closed_by_peer() and with_login.closed_by_peer()
    assert all(map(is_served, others))
    wait_for_log(cx, "closing the connections of a client: its user was deleted")


@case(**OWN)
def only_a_password_proves_the_name_of_the_administrator(cx):
    security = start_secured(cx, tls={"principal_mapping_rules": r"RULE:(?i)^cn=(?!guest)(\\p{Alpha}++)$/$1/L"})
    certificate = security.authority.issue(ADMIN.upper())

    def accepted():
        return [security.accepts(ADMIN, "OAUTHBEARER"), admits(security, certificate)]

    equal(accepted(), [False, False])
    assert security.accepts(ADMIN, "PLAIN") and admits(security, security.authority.issue("alice"))
    wait_for_log(cx, "add this one to `super_users`")
    reload(cx.broker, enabled=False, super_users=f"User:{ADMIN}")
    eventually(lambda: accepted() == [True, True], "the list of super users admits the name")
    by_token, by_password = security.log_in(ADMIN, "OAUTHBEARER"), security.log_in()
    reload(cx.broker, enabled=False)
    assert by_token.closed_by_peer() and is_served(by_password)


@case(**OWN)
def changed_files_that_do_not_work_replace_nothing(cx):
    security = start_secured(cx)
    revoked, valid = security.authority.issue("bob"), security.authority.issue("alice")
    security.authority.issue("node", days=(-3, -1))
    security.authority.revoke(revoked)
    security.jwks_file.write_text('{"keys": []}')
    wait_for_log(cx, "the certificate is valid only from")
    wait_for_log(cx, "the node keeps its previous keys for OAUTHBEARER")
    eventually(lambda: not admits(security, revoked), "the revocation applies all the same")
    assert admits(security, valid) and security.accepts("alice", "OAUTHBEARER")
    security.authority.crl_file.write_bytes(Authority(cx.directory / "namesake").crl_file.read_bytes())
    wait_for_log(cx, "is missing, or older than the one in use")
    equal([admits(security, valid), admits(security, revoked)], [True, False])
