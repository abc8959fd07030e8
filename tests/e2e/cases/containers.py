"""What the compose files and the chart start forms a cluster, or a node, that takes and gives a record."""

import json
import urllib.error
import urllib.request

from confluent_kafka import KafkaException
from confluent_kafka.admin import AdminClient
from harness.compose import Compose, one_record, serves_the_host
from harness.containers import ROOT, Containers, Image
from harness.context import equal, eventually
from harness.flow import read_all
from harness.installation import Installation
from harness.kubernetes import Kubernetes
from harness.machines import OWN_ADDRESS
from harness.manifests import CHART, Refused, Release, helm
from harness.names import Names
from harness.registry import breadth, case, needs


@case(only_chronik=True)
def compose_one_node(cx):
    engine, topic = compose(cx, "compose.yaml", [9092])
    engine.shell("chronik", "chronik-server cluster status")
    engine.move("client", 2)
    engine.run("client", command=["consume", topic, "--exit", "--bootstrap-server", "chronik:9092"])
    equal((engine.wait("client"), engine.log("client")), (0, "a record\n"))


@case(only_chronik=True)
def compose_advertises_the_name_of_the_shell(cx):
    engine = Compose(cx, (ROOT / "compose.yaml").read_text(), {"CHRONIK_ADVERTISE": "127.0.0.1"}).up().engine
    assert engine.shell("chronik", "kafka-broker-api-versions -b localhost:19092").startswith("127.0.0.1:9092 ")


@breadth
@case(nodes=3, only_chronik=True)
def compose_three_nodes(cx):
    compose(cx, "packaging/compose-three-nodes.yaml", [9092, 9093, 9094])


@breadth
@needs("helm")
@case(nodes=3, only_chronik=True)
def chart_three_nodes(cx):
    """DNS alone knows where pods are, and a pod may write to its volume alone."""
    release = Release("prod", "data")
    pods = release.pods()
    kafka = release.port("kafka")
    machines = network(cx, pods, f"{pods[0]}:{kafka}")
    names = Names(OWN_ADDRESS)
    names.addresses, names.services = release.dns(machines.addresses)
    machines.know({release.host(pod): machines.addresses[pod] for pod in pods})
    for pod in pods[:-1]:
        start_pod(machines, release, pod)
    # A cluster is founded by all of its nodes. Until then they live, and take no clients.
    eventually(lambda: status(url(release, pods[0], "liveness")) == 200, "a pod lives that waits for others")
    equal(status(url(release, pods[0], "readiness")), 503, "readiness of a pod that waits")
    start_pod(machines, release, pods[-1])
    for pod in pods:
        wait_until_ready(url(release, pod, "readiness"))
    topic = one_record(cx)
    brokers = cx.admin().list_topics(topic, timeout=30).brokers
    found = {number: f"{broker.host}:{broker.port}" for number, broker in brokers.items()}
    equal(
        found,
        {number: f"{release.host(pod)}:{kafka}" for number, pod in enumerate(pods, 1)},
        "ordinal + 1 is the node id",
    )


@breadth
@needs("helm")
@case(only_chronik=True)
def chart_one_node(cx):
    release = Release("small", "data", "replicas=1")
    (pod,) = release.pods()
    machines = network(cx, [pod], f"{pod}:{release.port('kafka')}")
    machines.know({release.host(pod): machines.addresses[pod]})
    start_pod(machines, release, pod)
    wait_until_ready(url(release, pod, "readiness"))
    one_record(cx)


@breadth
@needs("helm")
@case(only_chronik=True)
def chart_is_valid(cx):
    code, output = helm("lint", "--strict", CHART)
    equal(code, 0, output)
    for wrong in ("replicas=0", "replica=3", "persistence.size=big", "env.PATH=/bin"):
        code, output = helm("template", "prod", CHART, "--set", wrong)
        key = wrong.partition("=")[0].rpartition(".")[2]
        assert code != 0 and key in output, f"{wrong}: {output}"
    release = Release("prod", "data")
    client = release.named("Service", "prod")["spec"]
    labels = release.set["spec"]["template"]["metadata"]["labels"]
    assert client["selector"].items() <= labels.items(), client
    (budget,) = release.of_kind("PodDisruptionBudget")
    assert budget["spec"]["selector"]["matchLabels"].items() <= labels.items(), budget
    image = Image()
    equal(release.container("prod-0").volume, image.volume, "where the image has its data")


@breadth
@needs("helm")
@case(only_chronik=True)
def chart_gives_the_write_ahead_log_a_volume(cx):
    release = Release("prod", "data", "persistence.wal.enabled=true", "persistence.wal.storageClassName=fast")
    _, claim = release.set["spec"]["volumeClaimTemplates"]
    equal(claim["spec"]["storageClassName"], "fast")
    (container,) = release.set["spec"]["template"]["spec"]["containers"]
    (mount,) = [mount for mount in container["volumeMounts"] if mount["name"] == claim["metadata"]["name"]]
    file = release.named("ConfigMap", "prod")["data"]["chronik.toml"]
    assert f'[storage]\nwal_dir = "{mount["mountPath"]}"\n' in file, file


@breadth
@needs("helm")
@case(only_chronik=True)
def chart_sets_the_memory_budget(cx):
    def file(*values):
        return Release("prod", "data", *values).named("ConfigMap", "prod")["data"]["chronik.toml"]

    assert '[limits]\nmemory = "2GiB"\n' in file("memory=2GiB")
    assert "memory" not in file()


@breadth
@needs("helm")
@case(nodes=3, only_chronik=True, timeout_s=300)
def chart_grows_and_shrinks(cx):
    installation = Installation(cx)
    template = installation.release.set["spec"]["template"]
    topic, records = fill(cx, installation)

    installation.upgrade("replicas=4")
    equal(installation.release.set["spec"]["template"], template, "a changed template would restart the pods")
    wait_for_copies(cx, installation, topic, 3)

    installation.upgrade("replicas=3")
    equal(installation.release.set["spec"]["template"], template, "a changed template would restart the pods")
    # An upgrade that failed after its Job runs the Job again.
    installation.run_hooks(installation.release, "pre-upgrade")
    wait_for_copies(cx, installation, topic, 3)
    equal(sorted(read_all(cx, topic, 4)), records, "records")

    assert "kubectl delete pvc --namespace data data-prod-3" in refusal(lambda: installation.render("replicas=4"))
    installation.delete_volume("prod-3")
    installation.upgrade("replicas=4")
    wait_for_copies(cx, installation, topic, 3)


@breadth
@needs("helm")
@case(only_chronik=True, timeout_s=300)
def chart_grows_from_one_node_and_returns(cx):
    installation = Installation(cx, "replicas=1")
    single = installation.release.container("prod-0")
    topic, records = fill(cx, installation)

    grown = installation.render("replicas=3")
    installation.run_hooks(grown, "pre-upgrade")
    installation.apply(grown)
    # The kubelet restarts the container with its old command and the updated file.
    installation.wait_until_stopped("prod-0")
    single.files = grown.container("prod-0").files
    installation.start("prod-0", single)
    installation.run_hooks(grown, "post-upgrade")
    installation.replace("prod-0")
    wait_for_copies(cx, installation, topic, 3)

    installation.upgrade("replicas=1", "acceptFewerCopies=true")
    wait_for_copies(cx, installation, topic, 1)
    installation.replace("prod-0")
    wait_for_copies(cx, installation, topic, 1)
    equal(sorted(read_all(cx, topic, 4)), records, "records")


@breadth
@needs("helm")
@case(nodes=3, only_chronik=True, timeout_s=200)
def chart_serves_outside_clients_knows_zones_and_backs_up(cx):
    backup = ["backup.schedule=@daily", "backup.store=/backups/prod", "backup.volumeClaim=backups", "backup.keep=1"]
    outside = ["external.domain=kafka.example", "external.protocol=PLAINTEXT"]
    installation = Installation(cx, "racksFromZones=true", *outside, *backup)
    release, machines = installation.release, installation.machines
    topic, _ = fill(cx, installation)

    # A load balancer passes its port on to the pod.
    machines.know({f"{pod}.kafka.example": machines.addresses[pod] for pod in release.pods()})
    admin = AdminClient({"bootstrap.servers": f"prod-0.kafka.example:{release.port('external')}"})
    nodes = sorted((node.host, node.port, node.rack) for node in admin.describe_cluster().result(30).nodes)
    equal(nodes, [(f"{pod}.kafka.example", 9094, f"zone-of-{pod}") for pod in release.pods()])
    for pod in release.pods():
        equal(release.named("Service", f"{pod}-external")["spec"]["selector"]["statefulset.kubernetes.io/pod-name"], pod)

    job = release.scheduled_job()
    installation.run(job)
    installation.run(job)
    job.command = ["/bin/sh", "-ec", f'chronik-server backup list --store "$STORE" -o json > {job.volume}/list.json']
    installation.run(job)
    (listed,) = json.loads((machines.directory / "job" / "volume" / "list.json").read_text())
    equal(listed["topics"], 1, f"the backup that is kept has {topic}")

    assert "external.protocol=PLAINTEXT" in refusal(lambda: Release("prod", "data", outside[0]))
    assert "needs backup.volumeClaim" in refusal(lambda: Release("prod", "data", *backup[:2]))


@breadth
@needs("helm")
@case(only_chronik=True)
def chart_checks_a_change_of_replicas(cx):
    release = Release("prod", "data")
    kubernetes = Kubernetes(release.objects, release.namespace)

    def upgrade(*values):
        return Release("prod", "data", *values, upgrades=kubernetes)

    equal(upgrade("image.tag=next").of_kind("Job"), [], "Jobs of an upgrade that keeps the number")
    (job,) = upgrade("replicas=5").of_kind("Job")
    selector = release.named("Service", "prod")["spec"]["selector"]
    assert not selector.items() <= job["spec"]["template"]["metadata"]["labels"].items(), "clients would reach the Job"
    assert "set acceptFewerCopies=true" in refusal(lambda: upgrade("replicas=2"))
    # Charts before 0.5.0 did not write this annotation.
    del release.set["metadata"]["annotations"]["chronik/mode"]
    equal(upgrade().set["metadata"]["annotations"]["chronik/mode"], "cluster")
    assert "Upgrade with replicas=3, finalize" in refusal(lambda: upgrade("replicas=5"))


def refusal(render):
    """Returns the error of a rendering that must fail."""
    try:
        render()
    except Refused as refused:
        return str(refused)
    raise AssertionError("the chart was rendered")


def fill(cx, installation):
    """Waits for the pods, and fills a new topic of four partitions. Returns its name and its records."""
    for pod in installation.release.pods():
        wait_until_ready(url(installation.release, pod, "readiness"))
    topic, producer = cx.topic(partitions=4), cx.producer(enable_idempotence=True)
    for number in range(200):
        producer.produce(topic, str(number), partition=number % 4)
    producer.flush(60)
    records = sorted(read_all(cx, topic, 4))
    equal(len(records), 200, "records")
    return topic, records


def wait_for_copies(cx, installation, topic, copies):
    """Waits until the cluster is healthy, and the topic is in sync on exactly the nodes of the release."""
    release, admin = installation.release, cx.admin()
    nodes = set(range(1, len(release.pods()) + 1))

    def is_settled():
        try:
            partitions = admin.list_topics(topic, timeout=5).topics[topic].partitions.values()
        except KafkaException:
            return False
        is_whole = all(len(partition.replicas) == len(partition.isrs) == copies for partition in partitions)
        return is_whole and {node for partition in partitions for node in partition.replicas} == nodes

    for pod in release.pods():
        wait_until_ready(url(release, pod, "readiness"))
    eventually(is_settled, f"{topic} has {copies} copies on nodes {nodes}", timeout_s=90)
    health = f"http://{release.pods()[0]}:{release.port('http')}/clusterz"
    eventually(lambda: status(health) == 200, "the cluster is healthy", timeout_s=60)


def compose(cx, file, ports):
    """Starts the file, and sends a record through its published ports. Returns the engine and the topic."""
    project = Compose(cx, (ROOT / file).read_text()).up()
    for name, service in project.services.items():
        (volume,) = service["volumes"]
        equal(volume.partition(":")[2], project.engine.image.volume, f"{name}: where the volume is")
        (http,) = [port.partition(":")[0] for port in service["ports"] if port.endswith(":6092")]
        wait_until_ready(f"http://localhost:{http}/readyz")
    return project.engine, serves_the_host(cx, project.engine, *ports)


def network(cx, names, bootstrap):
    """Containers, none of them started yet, as what the clients of this case talk to."""
    machines = cx.use_cluster(Containers(cx.directory, names, bootstrap=bootstrap))
    return cx.use(machines)


def start_pod(machines, release, pod):
    """A pod's own name stands in its /etc/hosts; the others' are known to DNS alone."""
    machines.start(pod, release.container(pod), f"{machines.addresses[pod]} {release.host(pod)} {pod}\n")


def url(release, pod, probe):
    """What the kubelet asks."""
    port, path = release.probe(probe)
    return f"http://{pod}:{port}{path}"


def wait_until_ready(url):
    eventually(lambda: status(url) == 200, f"{url} says that the node is ready", timeout_s=60)


def status(url):
    """The status of the answer; none while there is no answer."""
    try:
        with urllib.request.urlopen(url, timeout=5) as answer:
            json.load(answer)
            return answer.status
    except urllib.error.HTTPError as refusal:
        return refusal.code
    except OSError:
        return None
