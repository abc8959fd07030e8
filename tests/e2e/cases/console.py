"""The web console in Chromium. The scenarios are in tests/console."""

import os

from confluent_kafka.admin import NewTopic
from harness import commands
from harness.console import ROOT, Shop, drive
from harness.context import equal
from harness.identity_provider import IdentityProvider
from harness.registry import breadth, case, needs
from harness.search_api import write
from harness.security import Security, start_secured


@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=400)
def every_page_shows_its_data_and_records_stay_text(cx):
    Shop(cx, cx.broker).fill()
    drive(cx.broker, "mainViews", "oddRecords")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=900)
def every_view_works_empty_dark_and_narrow(cx):
    drive(cx.broker, "emptyViews")
    Shop(cx, cx.broker).fill()
    drive(cx.broker, "allViewsDark", "allViewsNarrow")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=600)
def records_are_found_followed_and_exported(cx):
    Shop(cx, cx.broker).fill()
    drive(cx.broker, "keyboard", "narrowing", "pastedText", "linkAndExport", "liveTail", "foreignPage")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=600)
def topics_groups_and_schemas_are_changed(cx):
    Shop(cx, cx.broker).fill()
    drive(cx.broker, "changeTopic", "resetGroup", "changeSchema")


@breadth
@needs("browser")
@case({"super.users": "User:ANONYMOUS"}, nodes=3, only_chronik=True, timeout_s=1200)
def three_nodes_with_logins_show_each_user_its_part(cx):
    cluster = start_cluster_with_sites(cx)
    shop = Shop(cx, cluster[1], has_logins=True).fill()
    drive(cluster[1], "asAdmin", "allViews", "changeAccess", "asAlice")
    drive(cluster[1], "asAdmin", "resetStaysWithItsUser")

    for name, node_id in (("archive", 1), ("lonely", 3)):
        cx.admin().create_topics([NewTopic(name, 1, replica_assignment=[[node_id]])])[name].result(30)
        cx.wait_for_topic(name, 1)
    for _ in range(40):
        shop.producer.produce("archive", os.urandom(500_000))
    equal(shop.producer.flush(60), 0, "records that were not delivered")
    commands.run(cx, "cluster", "move", "--topic", "archive", "--partition", 0, "--to", 2, "--throttle", "1KiB", "--no-wait")
    drive(cluster[2], "asAdmin", "moveUnderWay")

    cluster[3].kill()
    drive(cluster[2], "asAdmin", "lostNode")


def start_cluster_with_sites(cx):
    cluster, sites = cx.new_cluster(), ["frankfurt", "paris", "warsaw"]
    Security(cx).attach(*cluster.nodes, acl={"enabled": True})
    for node, site in zip(cluster.nodes, sites):
        node.tables["cluster.datacenters"] = {"local": site, "remotes": [other for other in sites if other != site], "replication_mode": "sync"}
    return cluster.start()


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=300)
def an_expired_session_asks_for_a_login_and_keeps_the_page(cx):
    start_secured(cx, sasl={"session_max": "3s"})
    drive(cx.broker, "expiry")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_link_opens_after_the_login_at_the_identity_provider(cx):
    start_secured(cx, oauth=IdentityProvider(cx.directory).table())
    drive(cx.broker, "singleSignOn")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=300)
def a_read_only_console_offers_no_changes(cx):
    broker = cx.use(cx.new_broker("broker"))
    broker.tables["http"] = {"read_only": True}
    broker.start()
    write(cx, cx.topic(name="orders"), [{"value": "v"}])
    drive(broker, "readOnly")


@breadth
@needs("browser")
@case(fresh=True, only_chronik=True, timeout_s=300)
def the_picture_of_the_readme_can_be_made(cx):
    """With `UPDATE_DOCS=1` it replaces the picture."""
    picture = (ROOT / "docs" if "UPDATE_DOCS" in os.environ else cx.directory) / "console.png"
    Shop(cx, cx.broker).fill()
    drive(cx.broker, "readmePicture", arguments=[picture])
    assert picture.stat().st_size < 200_000
