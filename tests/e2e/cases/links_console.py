"""The links of a cluster in the console, the HTTP API, `cluster status` and the metrics."""

from harness import http
from harness.api import Api
from harness.console import drive
from harness.context import equal, eventually
from harness.links import Site, wait_until_equal
from harness.registry import breadth, case, needs


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=600)
def the_links_page_shows_each_state_with_its_fix(cx):
    east, west = Site(cx, "east").start(), Site(cx, "west").start()
    west.topic(name="customers")
    for name in ("customers", "orders", "payments", "refunds"):
        east.write(east.topic(name=name), "first", "second")
    west.link_to(east).restart()
    for name in ("orders", "payments", "refunds"):
        wait_until_equal(east, west, name)
    west.link("pause", "payments")
    west.link("failover", "refunds", "--yes")
    west.wait_for_state("customers", "NAME_TAKEN")

    states = {"customers": "NAME_TAKEN", "orders": "COPYING", "payments": "PAUSED", "refunds": "FAILED_OVER"}
    equal({topic["name"]: topic["state"] for topic in Api(west.broker).get("/links")["topics"]}, states)
    equal([(problem["code"], problem["examples"]) for problem in west.link_problems()], [("MIRROR_TROUBLE", ["customers"])])
    scrape = http.scrape(west.broker)
    equal(scrape("chronik_link_up", link="east"), 1)
    assert scrape("chronik_link_copied_bytes_total", link="east") > 0
    equal(scrape("chronik_link_lag_records", link="east", topic="orders"), 0)
    for topic, state in states.items():
        equal(scrape("chronik_link_topic_state", link="east", topic=topic, state=state), 1, topic)
    drive(west.broker, "linkedTopics")

    east.stop()
    west.wait_for_link("east", "UNREACHABLE")
    equal(http.scrape(west.broker)("chronik_link_up", link="east"), 0)
    eventually(lambda: http.scrape(west.broker)("chronik_link_lag_seconds", link="east", topic="orders") > 0, "the lag grows", 60)
    equal(Api(west.broker).get("/cluster/status")["verdict"], "DEGRADED")
    drive(west.broker, "lostSource")
