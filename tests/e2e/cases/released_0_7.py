"""Version 0.7 and this one: a downgrade, and nodes of both in one cluster."""

import hashlib
import json
import os
import shutil

from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import AclBindingFilter, AclOperation, AclPermissionType, ResourcePatternType, ResourceType
from harness import commands, disk, http, released
from harness.context import equal, eventually
from harness.flow import verdict
from harness.members import ElasticCluster
from harness.members_load import Load
from harness.registry import breadth, case
from harness.released import V0_7
from harness.share import ACCEPT, Group, Member

from cases.dynamic_configs import call, change, try_change
from cases.released_version import DIGEST, FEATURE, LEVEL, change_metadata, digest, healthy_status, wait_for_level

OLD_LEVEL = 5
UPGRADE, SAFE_DOWNGRADE = 1, 2
# Of transactions, compacted and tiered records, large batches, the offsets of groups, a user and an ACL.
LEVEL_5_DIGEST = "54412b1984974618"
LEVEL_5_PARTITIONS = (("ledger", 0), ("ledger", 1), ("large", 0), ("tiered", 0), ("latest", 0))
ACLS = {"enabled": True, "allow_everyone_if_no_acl_found": True, "super_users": ["User:ANONYMOUS"]}
NEW_CONFIG = "log.cleaner.backoff.ms"


@case(only_chronik=True, timeout_s=300)
def a_node_is_read_whole_and_goes_back(cx):
    old, found = released.program(V0_7), released.data(cx.directory / "released", V0_7)
    node = cx.use(cx.new_broker("killed"))
    adopt(node, found / "killed", found / "killed.store")
    node.start()
    check_content(cx)
    wait_for_level(node, LEVEL)
    equal(set_level(node, OLD_LEVEL), None, "a downgrade with a tiered topic, a user and an ACL")
    node.stop()
    node.binary = old
    node.start()
    check_content(cx)


@breadth
@case(nodes=3, only_chronik=True, timeout_s=600)
def its_cluster_is_upgraded_under_load_and_goes_back(cx):
    old, new = released.program(V0_7), os.environ["E2E_SERVER"]
    found, cluster = released.data(cx.directory / "released", V0_7), ElasticCluster(cx)
    for node in cluster.nodes:
        adopt(node, found / "three" / f"node-{node.node_id}", found / "three.store")
        node.binary = old
    cluster.start()
    load = Load(cx, partitions=3, per_second=200).start()
    shared = Group(cx, load.topics[0], auto_offset_reset="earliest")

    def replace(node, program):
        install(cx, load, node, program)
        equal(healthy_status(cluster)["chronik_version"], OLD_LEVEL)

    for node in cluster.nodes:
        assert set_level(cluster[1], LEVEL), "a node of version 0.7 is left"
        assert try_change(cluster[1], {NEW_CONFIG: "1000"}), "version 0.7 does not know this config as dynamic"
        replace(node, new)
    check_content(cx)
    check_apis_metrics_and_documents(cluster, V0_7)
    accept_one(shared)
    eventually(lambda: set_level(cluster[1], LEVEL) is None, "the level is raised")
    wait_for_level(cluster[1], LEVEL)
    change(cluster[1], {NEW_CONFIG: "1000"})
    load.progress("at the new level")
    assert NEW_CONFIG in set_level(cluster[1], OLD_LEVEL)
    change(cluster[1], {NEW_CONFIG: None})
    eventually(lambda: set_level(cluster[1], OLD_LEVEL) is None, "the level is lowered")
    for node in cluster.nodes:
        wait_for_level(node, OLD_LEVEL)
    for node in cluster.nodes:
        replace(node, old)
    check_content(cx)
    equal(shared.offsets()[0][0], 1, "the start offset of the share group")
    load.finish()
    verdict(disk.stopped(cx, load.topics[0], load.partitions))


def restore(cx, node, found, store="backup"):
    """Starts a new node, and restores the backup in this store of the unpacked data into it."""
    (cx.directory / "store").mkdir()
    adopt(node, None, cx.directory / "store")
    node.start()
    file = cx.directory / "backup.toml"
    file.write_text(f'tier.url = "file://{(found / store).resolve()}"\n')
    commands.run(cx, "backup", "verify", "-c", file, bootstrap=False)
    commands.run(cx, "backup", "restore", "-c", file, timeout_s=150)


def install(cx, load, node, program):
    equal(node.stop(), 0, f"node {node.node_id} stopped")
    load.progress(f"without node {node.node_id}")
    node.binary = program
    node.start()
    change_metadata(cx)
    load.progress(f"with node {node.node_id}")


def check_apis_metrics_and_documents(cluster, commit):
    release = released.release(commit)
    served = {api["ApiKey"]: range(api["MinVersion"], api["MaxVersion"] + 1) for api in call(cluster[1], "ApiVersions", {}, 0)["ApiKeys"]}
    for key, lowest, highest in (map(int, line.split()) for line in release.offered("apis.txt").splitlines()):
        assert lowest in served[key] and highest in served[key], (key, served[key])
    metrics = {tuple(line.split()[2:4]) for line in release.offered("metrics.txt").splitlines()}

    def missing_metrics():
        return metrics.difference(*(http.scrape(node).kinds.items() for node in cluster.nodes))

    eventually(lambda: not missing_metrics(), lambda: f"these metrics appear: {missing_metrics()}")
    document = json.loads(release.offered("api-v1-cluster.json"))
    equal(paths(document) - paths(http.document(cluster[1], "/api/v1/cluster")[1]), set(), "missing keys")


def adopt(node, data_dir, store):
    """Gives a node a released data directory, and the settings with which it was written."""
    if data_dir:
        shutil.copytree(data_dir, node.data_dir)
    node.tables |= {"acl": ACLS, "tier": {"url": f"file://{store.resolve()}"}}


def set_level(node, level):
    """Returns the error message, if any."""
    update = {"Feature": FEATURE, "MaxVersionLevel": level, "UpgradeType": UPGRADE if level == LEVEL else SAFE_DOWNGRADE}
    response = call(node, "UpdateFeatures", {"timeoutMs": 30_000, "FeatureUpdates": [update]})
    return (response["ErrorMessage"] or "refused") if response["ErrorCode"] else None


def accept_one(group):
    """Makes this version write the state of a share group."""
    member = Member(group)
    eventually(lambda: 0 in member.fetch(records=1), "the share group gets its first record")
    member.acknowledge(0, ACCEPT)
    member.leave()


def check_content(cx):
    # A client of an earlier node would keep its address.
    vars(cx).pop("_admin", None)
    equal((digest(cx), level_5_digest(cx)), (DIGEST, LEVEL_5_DIGEST), "the digests")


def level_5_digest(cx):
    consumer, content = cx.consumer(enable_partition_eof=True, fetch_wait_max_ms=10, fetch_queue_backoff_ms=10), []
    read, unfinished = {place: [] for place in LEVEL_5_PARTITIONS}, set(LEVEL_5_PARTITIONS)
    consumer.assign([TopicPartition(*place, 0) for place in read])
    while unfinished:
        message = consumer.poll(60)
        place = message.topic(), message.partition()
        if message.error():
            equal(message.error().code(), KafkaError._PARTITION_EOF)
            unfinished.discard(place)
        else:
            read[place].append((message.key(), message.value()))
    for (topic, _), pairs in read.items():
        content.append(sorted(pair for pair in dict(pairs).items() if pair[1] is not None) if topic == "latest" else pairs)
    consumer.close()
    for group, place in (("copier", TopicPartition("orders", 0)), ("modern", TopicPartition("ledger", 1))):
        consumer = cx.consumer(group)
        content.append(consumer.committed([place], 60)[0].offset)
        consumer.close()
    users = cx.admin().describe_user_scram_credentials().result(30).items()
    content.append([(name, [(int(one.mechanism.value), one.iterations) for one in user.scram_credential_infos]) for name, user in users])
    every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    content.append([(acl.name, acl.principal) for acl in cx.admin().describe_acls(every).result(30)])
    return hashlib.sha256(repr(content).encode()).hexdigest()[:16]


def paths(value, prefix=""):
    """Returns the paths of all keys of a JSON document."""
    if isinstance(value, list):
        return set().union(*(paths(item, prefix) for item in value))
    items = value.items() if isinstance(value, dict) else ()
    return set().union(*({f"{prefix}/{key}"} | paths(inner, f"{prefix}/{key}") for key, inner in items))
