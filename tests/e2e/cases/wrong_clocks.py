"""A node has run with a date in the future, and then runs with the right one."""

import time

from harness import clocks
from harness.context import eventually
from harness.journal import set_variables
from harness.links import Site, start, wait_until_equal
from harness.registry import breadth, case, needs
from harness.tables import WAIT_S, rebuild, send, single_node, until

OWN = {"fresh": True, "only_chronik": True, "timeout_s": 200}


@breadth
@needs("faketime")
@case(**OWN)
def a_table_names_the_future_time_of_its_snapshots_until_its_rebuild(cx):
    node = single_node(cx)
    topic = cx.topic(configs={"chronik.table": "append", "chronik.table.interval.ms": "50", "retention.ms": "-1"})
    for rows, variables in enumerate([clocks.shifted("+30d"), {}], 1):
        node.stop()
        set_variables(node, **variables)
        node.start()
        send(cx, topic, [(None, "value")])
        found = until(node, topic, state="running", rows=rows)
    assert "lies in the future" in found["reason"], found
    rebuild(cx, topic)
    until(node, topic, state="running", rows=2, reason=None)


@breadth
@needs("faketime")
@case(**OWN)
def a_mirror_shows_its_lag_again(cx):
    east, west = Site(cx, "east"), Site(cx, "west")
    west.link_to(east)
    set_variables(west.broker, **clocks.shifted("+30d"))
    start(east, west)
    east.write(topic := east.topic(configs={"retention.ms": "-1"}), "first")
    wait_until_equal(east, west, topic)
    west.stop()
    set_variables(west.broker)
    west.start()
    began_s = time.time()
    east.write(topic, "second")
    wait_until_equal(east, west, topic)
    west.wait_for_state(topic, "COPYING", lag_seconds=0)
    east.stop()
    lag_s = eventually(lambda: west.status()["topics"][0]["lag_seconds"], "the mirror falls behind its stopped source", WAIT_S)
    assert lag_s <= time.time() - began_s + 60
