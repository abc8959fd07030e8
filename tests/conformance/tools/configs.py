"""The tools that change the configs of groups and of client metrics subscriptions."""

import re

from harness.context import equal
from harness.registry import case

from tools.cluster import at
from tools.names import CLIENT_METRICS, CONFIGS


@case(timeout_s=180)
def group_configs_changed(cx):
    group = cx.name("group")
    groups = [CONFIGS, *at(cx), "--entity-type", "groups"]
    alter = [*groups, "--entity-name", group, "--alter"]
    cx.java_tool(*alter, "--add-config", "consumer.session.timeout.ms=50000,share.auto.offset.reset=earliest")
    cx.java_tool(*alter, "--delete-config", "share.auto.offset.reset")
    said = cx.java_tool(*groups, "--describe")
    assert f"Dynamic configs for group {group} are:" in said, said
    equal(re.findall(r"^  (\S+) sensitive", said, re.MULTILINE), ["consumer.session.timeout.ms=50000"])


@case(timeout_s=180)
def client_metrics_subscribed(cx):
    tool = [CLIENT_METRICS, *at(cx)]
    cx.java_tool(*tool, "--alter", "--name", "basic", "--metrics", "org.apache.", "--interval", 1000, "--match", "client_id=a.*")
    said = cx.java_tool(*tool, "--describe")
    assert "Client metrics configs for basic are:" in said, said
    equal(sorted(re.findall(r"^  (\S+)$", said, re.MULTILINE)), ["interval.ms=1000", "match=client_id=a.*", "metrics=org.apache."])
    cx.java_tool(*tool, "--delete", "--name", "basic")
    equal(cx.java_tool(*tool, "--list").strip(), "")
