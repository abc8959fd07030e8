"""What a node says over HTTP."""

import http.client
import json
import time
from collections import namedtuple

from harness import wire

Answer = namedtuple("Answer", "status type text")


# A node reuses its response to these paths for so long.
REUSED_PATHS, REUSE_S = ("/metrics", "/clusterz", "/api/v1/cluster"), 0.25
# By port, and by whether the path was /metrics: the other two share one response.
_answered_at = {}


def get(node, path, timeout_s=20):
    """Returns a response that the node has made after this call began."""
    if path not in REUSED_PATHS:
        return request(node, path, timeout_s)
    key = (node.http_port, path == "/metrics")
    if key in _answered_at:
        time.sleep(max(0, _answered_at[key] + REUSE_S - time.monotonic()))
    answer = request(node, path, timeout_s)
    _answered_at[key] = time.monotonic()
    return answer


def request(node, path, timeout_s):
    connection = http.client.HTTPConnection(wire.HOSTS.get(node.port, "127.0.0.1"), node.http_port, timeout=timeout_s)
    try:
        connection.request("GET", path)
        response = connection.getresponse()
        return Answer(response.status, response.getheader("content-type"), response.read().decode())
    finally:
        connection.close()


def document(node, path):
    """Status and JSON."""
    answer = get(node, path)
    return answer.status, json.loads(answer.text)


def scrape(node):
    """Every sample by name and labels, read as Prometheus reads it; and the kind of each metric."""
    from prometheus_client.parser import text_string_to_metric_families

    answer = get(node, "/metrics")
    assert answer.status == 200, answer
    assert answer.type == "text/plain; version=0.0.4; charset=utf-8", answer.type
    return Scrape(list(text_string_to_metric_families(answer.text)), answer.text)


class Scrape:
    def __init__(self, families, text):
        self.text = text
        # As they stand in the text: the parser takes the ending off counters.
        self.kinds = dict(line.split()[2:4] for line in text.splitlines() if line.startswith("# TYPE "))
        self.samples = {}
        for family in families:
            for sample in family.samples:
                key = (sample.name, frozenset(sample.labels.items()))
                assert key not in self.samples, f"twice: {key}"
                self.samples[key] = sample.value

    def __call__(self, name, **labels):
        """The value of the one sample with these labels; none if there is none."""
        return self.samples.get((name, frozenset((label, str(value)) for label, value in labels.items())))

    def all(self, name):
        """Values by labels."""
        return {labels: value for (found, labels), value in self.samples.items() if found == name}
