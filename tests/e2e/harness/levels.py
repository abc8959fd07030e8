"""The levels of `chronik.version`, and the ways to change them."""

from harness import http
from harness.context import eventually
from harness.messages import call

FEATURE = "chronik.version"
LEVEL = 14
OLD_LEVEL = 5
UPGRADE = 1
SAFE_DOWNGRADE = 2


def set_level(node, level):
    """Returns the error message, if any."""
    update = {"Feature": FEATURE, "MaxVersionLevel": level, "UpgradeType": UPGRADE if level == LEVEL else SAFE_DOWNGRADE}
    response = call(node, "UpdateFeatures", {"timeoutMs": 30_000, "FeatureUpdates": [update]})
    return (response["ErrorMessage"] or "refused") if response["ErrorCode"] else None


def wait_for_level(node, wanted):
    """Until a node of this version knows of that finalized level."""
    eventually(lambda: http.document(node, "/api/v1/cluster")[1]["chronik_version"] == wanted, f"the level is {wanted}")


def feature_tool(cx, *arguments, check=True):
    """Returns the output of Kafka's tool for features."""
    return cx.java_tool("org.apache.kafka.tools.FeatureCommand", "--bootstrap-server", cx.bootstrap, *arguments, check=check)
