"""Checks that the data and the interfaces of a released version are whole."""

import hashlib
import json

from confluent_kafka import KafkaError, TopicPartition
from confluent_kafka.admin import AclBindingFilter, AclOperation, AclPermissionType, ResourcePatternType, ResourceType

from harness import commands, http, released
from harness.context import equal, eventually
from harness.flow import end_offset
from harness.messages import call
from harness.offsets import committed_offsets
from harness.records import drain
from harness.released import MESSAGE_INDEXES_LEVEL, SCHEMAS_LEVEL, TEAMS_LEVEL, TRANSACTIONS_LEVEL
from harness.schema_registry import Registry

# Of the records, groups and settings in the released data.
DIGEST = "bf0c7854adbf518d"
# Of transactions, compacted and tiered records, large batches, the offsets of groups, a user and an ACL.
LEVEL_5_DIGEST = "54412b1984974618"
LEVEL_5_PARTITIONS = (("ledger", 0), ("ledger", 1), ("large", 0), ("tiered", 0), ("latest", 0))
# Of schemas in three formats, a deleted subject, a compatibility level, and the hit of a search in Avro records.
LEVEL_9_DIGEST = "771c151c9b799977"


def check_content(site, level):
    equal(digest(site), DIGEST, f"the records and offsets of `{site.site}`")
    if level >= TRANSACTIONS_LEVEL:
        equal(level_5_digest(site), LEVEL_5_DIGEST, f"the transactions, tiered records, users and ACLs of `{site.site}`")
    if level >= SCHEMAS_LEVEL:
        check_schemas_and_search(site.members[0], later_subjects=["nested-value"])
    if level >= MESSAGE_INDEXES_LEVEL:
        api = Registry(site.members[0])
        eventually(lambda: api("GET", "/api/v1/search?topic=nested&q=b:7")["hits"], "the record is read as message B", timeout_s=90)
    if level >= TEAMS_LEVEL:
        refused = commands.run(site, "topic", "create", "audit.wide", "--partitions", 3, code=commands.FAILED)
        assert "Team audit has the limit max.partitions=2" in refused.error, refused


def check_level_5_content(cx):
    # A client of an earlier node would keep its address.
    vars(cx).pop("_admin", None)
    equal((digest(cx), level_5_digest(cx)), (DIGEST, LEVEL_5_DIGEST), "the digests")


def check_schemas_and_search(node, later_subjects=()):
    registry = Registry(node)
    versions = [(one["subject"], one["version"], one["id"], "".join(one["schema"].split())) for one in registry("GET", "/schemas")]
    hits = eventually(lambda: registry("GET", "/api/v1/search?topic=parcels&q=code:p4711")["hits"], "the search has a hit", timeout_s=90)
    level = registry("GET", "/config/parcels-value")["compatibilityLevel"]
    versions = [version for version in versions if version[0] not in later_subjects]
    subjects = [subject for subject in registry("GET", "/subjects?deleted=true") if subject not in later_subjects]
    content = [versions, subjects, level, [hit["offset"] for hit in hits]]
    equal(hashlib.sha256(repr(content).encode()).hexdigest()[:16], LEVEL_9_DIGEST, f"the digest of {content}")


def digest(cx):
    """Of every record, of what a compacted topic comes to, and of a group's offsets."""
    consumer = cx.consumer("billing", fetch_wait_max_ms=10, fetch_queue_backoff_ms=10)
    digest, latest = hashlib.sha256(), {}
    for topic, partitions in ("orders", 3), ("state", 2), ("rolls", 1):
        places = [TopicPartition(topic, number, 0) for number in range(partitions)]
        ends = [(place.partition, end_offset(consumer, place)) for place in places]
        consumer.assign(places)
        for message in sorted(drain(consumer, ends), key=lambda message: message.partition()):
            if topic == "state":
                latest[message.key()] = message.value()
            else:
                content = topic, message.partition(), message.offset(), message.key(), message.value(), message.headers(), message.timestamp()[1]
                digest.update(repr(content).encode())
    digest.update(repr(sorted((key, value) for key, value in latest.items() if value is not None)).encode())
    committed = committed_offsets(consumer, [TopicPartition("orders", number) for number in range(3)], timeout_s=30)
    digest.update(repr([(place.offset, place.metadata) for place in committed]).encode())
    consumer.close()
    return digest.hexdigest()[:16]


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
        content.append(committed_offsets(consumer, [place])[0].offset)
        consumer.close()
    users = cx.admin().describe_user_scram_credentials().result(30).items()
    content.append([(name, [(int(one.mechanism.value), one.iterations) for one in user.scram_credential_infos]) for name, user in users])
    every = AclBindingFilter(ResourceType.ANY, None, ResourcePatternType.ANY, None, None, AclOperation.ANY, AclPermissionType.ANY)
    content.append([(acl.name, acl.principal) for acl in cx.admin().describe_acls(every).result(30)])
    return hashlib.sha256(repr(content).encode()).hexdigest()[:16]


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
    equal(key_paths(document) - key_paths(http.document(cluster[1], "/api/v1/cluster")[1]), set(), "missing keys")


def key_paths(value, prefix=""):
    """Returns the paths of all keys of a JSON document."""
    if isinstance(value, list):
        return set().union(*(key_paths(item, prefix) for item in value))
    items = value.items() if isinstance(value, dict) else ()
    return set().union(*({f"{prefix}/{key}"} | key_paths(inner, f"{prefix}/{key}") for key, inner in items))
