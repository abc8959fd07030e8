"""A node names the ports that other machines can use without authentication."""

from harness import commands, http, machines
from harness.broker import free_port
from harness.context import equal
from harness.node_security import wait_for_line
from harness.registry import case


@case(fresh=True, only_chronik=True)
def an_open_port_is_named_until_it_is_acknowledged(cx):
    # The node listens on all addresses of a network that has only loopback.
    machines.leave()
    machines.run("ip", "link", "set", "lo", "up")
    for host, is_insecure, state in [
        ("127.0.0.1", False, None),
        ("0.0.0.0", False, "unacknowledged"),
        ("0.0.0.0", True, "acknowledged"),
    ]:
        node = cx.use(cx.new_broker(f"node-{state}"))
        node.listeners = [{"name": "OUTSIDE", "address": f"{host}:{free_port()}", "protocol": "PLAINTEXT"}]
        node.tables["security"] = {"insecure": is_insecure}
        node.start()
        wait_for_line(node, "  try  ")
        card, status, metrics = node.log_path.read_text(), commands.run(cx, "cluster", "status").out, http.scrape(node)
        equal("OPEN to other machines without authentication: OUTSIDE" in card, state == "unacknowledged", card)
        equal("as acknowledged: OUTSIDE" in card, state == "acknowledged", card)
        equal("without authentication on node 1: OUTSIDE" in status, state == "unacknowledged", status)
        for counted in ("acknowledged", "unacknowledged"):
            equal(metrics("chronik_open_ports", state=counted) or 0, int(counted == state), counted)
        node.stop()
