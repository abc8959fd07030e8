"""librdkafka's tests of consumer groups, with the group protocol of KIP-848."""

import re

from suites import librdkafka

TITLE = "librdkafka with KIP-848 groups"
VERSION = librdkafka.VERSION
ABOUT = (
    "The tests of the suite above that subscribe to topics or depend on the group protocol, with "
    "`TEST_CONSUMER_GROUP_PROTOCOL=consumer`. Kafka's results for 0107 and 0113 are from an overloaded machine. "
    "The tests of 0045 share two processes, which end at the same assertions on Kafka and on Chronik."
)
SETTINGS = {}
SUBSET = ["0029_*"]
NEEDS = ["librdkafka"]

USES_GROUPS = re.compile(r"subscribe|test_consumer_group_protocol|test_consume_msgs_easy")


def prepare(cache):
    """Builds nothing: the programs are those of the suite `librdkafka`."""


def tests(cx):
    files = (librdkafka.sources(cx) / "tests").glob("0*.c*")
    numbers = {file.name[:4] for file in files if USES_GROUPS.search(file.read_text())}
    return [name for name in librdkafka.tests(cx) if name[:4] in numbers and not is_left_out(name)]


def is_left_out(name):
    """Logins, share groups and most admin requests do not depend on the protocol, and librdkafka describes only classic groups here."""
    if name == "0081_admin/do_test_DescribeConsumerGroups" or name.startswith(("0135", "0142")):
        return True
    return "_share_consumer_" in name or (name.startswith("0081_admin/") and "group" not in name.lower())


def run(cx, names):
    return librdkafka.run(cx, names, protocol="consumer")
