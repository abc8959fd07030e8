"""Clusters without `[[peers]]`, set up with the files of `docs/operate/discovery.md`."""

import json
import os
import subprocess

from harness.context import equal, eventually
from harness.discovery import OnLoopback, OnMachines, block_of_the_page
from harness.identities import write_private
from harness.machines import OWN_ADDRESS
from harness.names import Names
from harness.registries import Consul, Etcd, program
from harness.registry import breadth, case, needs

NAMES = [f"node{number}.example.com" for number in range(1, 6)]
SERVICE = "chronik-headless.default.svc.cluster.local"
PODS = [f"chronik-{ordinal}.{SERVICE}" for ordinal in range(4)]
# The first server of the page's list is down.
ETCD_HOSTS = "127.0.0.9 etcd1.example.com\n127.0.0.1 etcd2.example.com\n"
RECORDS = "".join(f"{number}\n" for number in range(100))


@case(nodes=3, only_chronik=True, timeout_s=300)
def join_founds_a_cluster_and_grows_it(cx):
    nodes = OnMachines(cx, block_of_the_page("A list of addresses"), NAMES)
    nodes.start(4, 3, 1)
    nodes.wait_for_line(1, "waiting for node2.example.com:5001: a new cluster needs all of its founders")
    nodes.assert_empty(1, 3, 4)
    nodes.start(2)
    nodes.options = ["--config", nodes.file]
    equal(nodes.wait_until_healthy(4), {1: NAMES[0], 2: NAMES[1], 3: NAMES[2], 4: "10.77.0.4"})
    write(nodes)
    nodes.kill(1)
    one_member = cx.directory / "one-member.toml"
    one_member.write_text('[cluster.discovery]\nmode = "join"\njoin = ["node3.example.com:5001"]\n')
    nodes.start(5, file=one_member)
    nodes.wait_for_line(5, "joined the cluster", "node=5")
    nodes.start(1)
    nodes.wait_until_healthy(5)
    check_records(nodes)


@case(nodes=3, only_chronik=True, timeout_s=300)
def dns_founds_a_cluster_and_grows_it(cx):
    nodes = OnMachines(cx, block_of_the_page("DNS"), PODS)
    names = Names(OWN_ADDRESS)
    names.addresses = dict(nodes.machines.addresses)

    def publish(*ordinals):
        pods = [PODS[ordinal] for ordinal in ordinals]
        names.services = {f"_{name}._tcp.{SERVICE}": [(pod, port) for pod in pods] for name, port in [("raft", 5001), ("wal", 9291)]}

    # Three pods are not enough if they are not the first three.
    publish(3, 1, 0)
    nodes.start(1, 2, 4)
    nodes.wait_for_line(1, "waiting for the SRV records of pods [2]")
    nodes.assert_empty(1, 2, 4)
    publish(3, 2, 1, 0)
    nodes.start(3)
    equal(nodes.wait_until_healthy(4), dict(enumerate(PODS, 1)))
    write(nodes)
    names.stop()
    nodes.kill(2)
    nodes.start(2)
    nodes.wait_for_line(2, "node 2, cluster")
    nodes.wait_until_healthy(4)
    check_records(nodes)


@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def consul_founds_a_cluster_that_outlives_it(cx):
    found_grow_and_outlive(*with_consul(cx), "Consul at http://127.0.0.1:8500 cannot be reached")


@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def etcd_founds_a_cluster_that_outlives_it(cx):
    found_grow_and_outlive(*with_etcd(cx), ".example.com:2379 cannot be reached")


def found_grow_and_outlive(nodes, registry, outage):
    registry.start()
    nodes.start(3, 2, 1)
    equal(nodes.wait_until_healthy(3), {number: nodes.host(number) for number in (1, 2, 3)})
    founders = [{"raft": f"{nodes.host(at)}:5001", "directory_id": nodes.identity(at)["directory.id"]} for at in (1, 2, 3)]
    equal(json.loads(registry.run(*registry.claim)), {"founders": founders})
    write(nodes)

    registry.kill()
    nodes.kill()
    nodes.start(1, 2, 3)
    nodes.wait_until_healthy(3)
    nodes.start(4)
    nodes.wait_for_line(4, outage, "Fix: start")
    nodes.wait_for_line(1, "runs without the registry", outage)
    nodes.assert_empty(4)

    # The registry returns without its data.
    registry.start()
    equal(nodes.wait_until_healthy(4)[4], nodes.host(4))
    eventually(lambda: registry.attempt(*registry.claim).stdout.strip() == '{"founders":[]}', "a member restores the claim")
    check_records(nodes)


@breadth
@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def consul_lets_no_wiped_nodes_found_a_second_cluster(cx):
    race_move_and_wipe(*with_consul(cx))


@breadth
@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def etcd_lets_no_wiped_nodes_found_a_second_cluster(cx):
    race_move_and_wipe(*with_etcd(cx))


def race_move_and_wipe(nodes, registry):
    """Twice as many nodes as `expect` start at once. Later all of them get other addresses."""
    everyone = range(1, 7)
    nodes.start(*everyone)
    registry.start()
    nodes.wait_until_healthy(6)
    (first_cluster,) = {nodes.identity(number)["cluster.id"] for number in everyone}
    write(nodes)

    nodes.kill()
    nodes.network = "127.0.2"
    nodes.start(*everyone)
    equal(set(nodes.wait_until_healthy(6).values()), {nodes.host(number) for number in everyone})
    check_records(nodes)

    nodes.wipe(*everyone)
    nodes.network = "127.0.1"
    nodes.start(*everyone)
    line = nodes.wait_for_line(1, "with another data directory, and no member answers")
    nodes.assert_empty(*everyone)
    registry.run(*line.rpartition("run: ")[2].split())
    nodes.wait_until_healthy(6)
    assert nodes.identity(1)["cluster.id"] != first_cluster


@breadth
@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def consul_refuses_a_token_until_it_is_right(cx):
    token_file = write_private(cx.directory / "consul.token", b"11111111-2222-3333-4444-555555555555")
    acl = '-hcl=acl { enabled = true, default_policy = "deny", tokens { master = "of-the-test" } }'
    other_check = '-hcl=check { name = "memory", ttl = "1h", status = "warning", token = "of-the-test" }'
    nodes, consul = with_consul(cx, f'token_file = "{token_file}"\n', acl, other_check)
    consul.variables = {"CONSUL_HTTP_TOKEN": "of-the-test"}
    consul.start()
    nodes.start(1, 2, 3)
    nodes.wait_for_line(1, "refuses the request", "Fix: set `token_file`")
    nodes.assert_empty(1, 2, 3)
    rules = block_of_the_page("Consul", "hcl")
    consul.run("consul", "acl", "policy", "create", "-name", "chronik", "-rules", rules)
    created = consul.run("consul", "acl", "token", "create", "-policy-name", "chronik")
    token = created.split("SecretID:")[1].split()[0]
    consul.run("consul", "kv", "put", "chronik/founders", "of another program")
    token_file.write_text(token)
    nodes.wait_for_line(1, "the key chronik/founders of the registry does not hold the founders")
    consul.run("consul", "kv", "delete", "chronik/founders")
    nodes.wait_until_healthy(3)
    assert token not in nodes.log(1) and "11111111" not in nodes.log(1)


@breadth
@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def etcd_refuses_a_login_until_it_is_right(cx):
    certs = create_certificates(cx, "etcd=etcd2.example.com,127.0.0.1")
    password_file = write_private(cx.directory / "etcd.password", b"wrong-password")
    login = f'user = "chronik"\npassword_file = "{password_file}"\n'
    nodes, etcd = with_etcd(cx, login, f"--cert-file={certs}/etcd.crt", f"--key-file={certs}/etcd.key")
    etcd.url = "https://127.0.0.1:2379"
    etcd.variables = {"ETCDCTL_ENDPOINTS": etcd.url, "ETCDCTL_CACERT": str(certs / "ca.crt")}
    etcd.start()
    commands = block_of_the_page("etcd", "sh").replace("PASSWORD", "right-password").splitlines()
    for command in [*commands, "etcdctl user add root:of-the-test", "etcdctl auth enable"]:
        etcd.run(*command.split())
    url = {"CHRONIK_CLUSTER__DISCOVERY__URL": "https://etcd2.example.com:2379"}
    other_authority = create_certificates(cx, "other", directory="other") / "ca.crt"
    nodes.start(1, **url, CHRONIK_CLUSTER__DISCOVERY__CA_FILE=str(other_authority))
    nodes.wait_for_line(1, "certificate", "Fix: set `ca_file`")
    nodes.kill(1)
    nodes.start(1, 2, 3, **url, CHRONIK_CLUSTER__DISCOVERY__CA_FILE=str(certs / "ca.crt"))
    nodes.wait_for_line(1, "authentication failed", "Fix: set `user` and `password_file`")
    nodes.assert_empty(1, 2, 3)
    password_file.write_text("right-password")
    nodes.wait_until_healthy(3)
    assert "-password" not in nodes.log(1)


@breadth
@needs("registries")
@case(nodes=3, only_chronik=True, timeout_s=300)
def etcd_demands_a_client_certificate(cx):
    certs = create_certificates(cx, "etcd=etcd2.example.com,127.0.0.1")
    authority, certificate, key = (str(certs / name) for name in ("ca.crt", "etcd.crt", "etcd.key"))
    nodes, etcd = with_etcd(cx, f'ca_file = "{authority}"\n', f"--cert-file={certificate}", f"--key-file={key}", f"--trusted-ca-file={authority}")
    etcd.url = "https://127.0.0.1:2379"
    etcd.variables = {"ETCDCTL_ENDPOINTS": etcd.url, "ETCDCTL_CACERT": authority, "ETCDCTL_CERT": certificate, "ETCDCTL_KEY": key}
    etcd.start()
    nodes.start(1, CHRONIK_CLUSTER__DISCOVERY__URL="http://127.0.0.1:2379")
    nodes.wait_for_line(1, "begins with https://")
    nodes.kill(1)
    url = {"CHRONIK_CLUSTER__DISCOVERY__URL": etcd.url}
    nodes.start(1, **url)
    nodes.wait_for_line(1, "demands a client certificate", "`cert_file` and `key_file`")
    nodes.kill(1)
    nodes.start(1, 2, 3, **url, CHRONIK_CLUSTER__DISCOVERY__CERT_FILE=certificate, CHRONIK_CLUSTER__DISCOVERY__KEY_FILE=key)
    nodes.wait_until_healthy(3)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def lists_that_differ_and_nodes_that_are_not_admitted(cx):
    text = block_of_the_page("A list of addresses").replace("insecure = true", "")
    nodes = OnMachines(cx, text, NAMES)
    swapped = cx.directory / "swapped.toml"
    swapped.write_text(text.replace("node1", "first").replace("node2", "node1").replace("first", "node2"))
    nodes.start(1, 3)
    nodes.start(2, file=swapped, CHRONIK_NODE_ID="7")
    for number in (1, 2, 3):
        nodes.wait_for_line(number, "need the same settings", 'join = ["node2.example.com:5001", "node1')
    nodes.assert_empty(1, 2, 3)
    nodes.kill(2)
    nodes.start(2)
    equal(nodes.wait_until_healthy(3), dict(enumerate(NAMES[:3], 1)))
    write(nodes)

    nodes.start(4)
    line = nodes.wait_for_line(4, "cannot join by itself", "`insecure = true`")
    nodes.assert_empty(4)
    nodes.wait_until_healthy(3)
    equal(nodes.command(*line.rpartition("chronik-server ")[2].split(), "--no-wait").returncode, 0)
    addresses = [f"--{name}={NAMES[4]}:{port}" for name, port in [("kafka", 9092), ("wal", 9291), ("raft", 5001)]]
    printed = cx.directory / "printed.toml"
    printed.write_text(nodes.command("cluster", "add-node", 9, *addresses, "--print-config").stdout)
    nodes.start(5, file=printed)
    equal(nodes.wait_until_healthy(5)[9], NAMES[4])

    nodes.wipe(2)
    nodes.start(2)
    nodes.wait_for_line(2, "chronik-server cluster replace-node 2")
    nodes.assert_empty(2)
    eventually(lambda: nodes.command("cluster", "replace-node", 2, "--yes").returncode == 0, "the replacement", timeout_s=90)
    equal(nodes.wait_until_healthy(5)[2], NAMES[1])
    check_records(nodes)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def the_cluster_secret_lets_a_node_join(cx):
    certs = create_certificates(cx, "node")
    files = {"cert_file": "node.crt", "key_file": "node.key", "ca_file": "ca.crt"}
    text = '[cluster.discovery]\nmode = "join"\njoin = ["127.0.1.1:5001", "127.0.1.2:5001"]\n[tls]\n'
    text += "".join(f'{key} = "{certs / name}"\n' for key, name in files.items())
    nodes = OnLoopback(cx, text + f'[security]\nprotocol = "PLAINTEXT"\ncluster_secret_file = "{certs}/cluster.secret"\n')
    other_secret = create_certificates(cx, "node", directory="other") / "cluster.secret"
    nodes.start(4, CHRONIK_SECURITY__CLUSTER_SECRET_FILE=str(other_secret))
    nodes.start(1, 2, 3)
    nodes.wait_until_healthy(3)
    nodes.wait_for_line(4, "secret")
    nodes.assert_empty(4)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def wiped_founders_wait_for_the_nodes_that_joined_later(cx):
    nodes = OnMachines(cx, block_of_the_page("A list of addresses"), NAMES)
    nodes.start(1, 2, 3, 4)
    nodes.wait_until_healthy(4)
    nodes.wipe(1, 2, 3)
    # One after the other, so that the result does not depend on the speed of node 4.
    for number in (1, 2, 3):
        nodes.start(number)
        nodes.wait_for_line(number, "the cluster already exists")
    nodes.assert_empty(1, 2, 3)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=300)
def a_cluster_with_peers_changes_to_discovery(cx):
    """Its peers have one address each, and a single node is refused."""
    peers = ", ".join(f'{{ id = {number}, addr = "{NAMES[number - 1]}:5001" }}' for number in (1, 2, 3))
    nodes = OnMachines(cx, f"[cluster.peers]\nnodes = [{peers}]\n", NAMES)
    nodes.start(1, 2)
    nodes.start(3, CHRONIK_NODE__ADDRESSES__WAL="0.0.0.0:9300")
    equal(nodes.wait_until_healthy(3), dict(enumerate(NAMES[:3], 1)))
    write(nodes)
    assert f"{NAMES[2]}:9300" in nodes.command("cluster", "list-nodes").stdout

    nodes.file.write_text(block_of_the_page("A list of addresses"))
    nodes.start(4)
    nodes.wait_for_line(4, "a member has [[peers]]")
    for number in (1, 2, 3):
        nodes.kill(number)
        nodes.start(number)
        nodes.wait_for_line(number, f"node {number}, cluster")
    nodes.wait_until_healthy(4)
    check_records(nodes)

    single = cx.directory / "single.toml"
    single.write_text("")
    nodes.start(5, file=single)
    nodes.wait_for_line(5, "single node 1")
    nodes.kill(5)
    nodes.start(5)
    equal(nodes.running[5].process.wait(60), 1)
    assert "belongs to a single node, and discovery works only with" in nodes.log(5), nodes.log(5)


def with_consul(cx, more="", *options):
    program("consul")
    nodes = OnLoopback(cx, block_of_the_page("Consul") + more)
    return nodes, cx.own(Consul(cx.directory, *options))


def with_etcd(cx, more="", *options):
    program("etcd")
    nodes = OnLoopback(cx, block_of_the_page("etcd") + more, ETCD_HOSTS)
    return nodes, cx.own(Etcd(cx.directory, *options))


def create_certificates(cx, node, directory="certs"):
    command = [os.environ["E2E_SERVER"], "certs", "create", "--dir", cx.directory / directory, "--node", node]
    subprocess.run(command, check=True, capture_output=True)
    return cx.directory / directory


def write(nodes):
    for done in nodes.command("topic", "create", "orders"), nodes.command("produce", "orders", stdin=RECORDS):
        equal(done.returncode, 0, done.stderr)


def check_records(nodes):
    done = nodes.command("consume", "orders", "--exit")
    equal((done.returncode, sorted(done.stdout.split())), (0, sorted(RECORDS.split())), done.stderr)
