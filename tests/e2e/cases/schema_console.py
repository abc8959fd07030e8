"""The console's page for subjects, and its records with a schema, on three nodes. console.py has the same on one node."""

from harness.console import Shop, drive
from harness.registry import breadth, case, needs


@breadth
@needs("browser")
@case(nodes=3, only_chronik=True, timeout_s=600)
def schemas_are_compared_refused_and_used_on_three_nodes(cx):
    Shop(cx, cx.cluster[1]).fill()
    drive(cx.cluster[2], "changeSchema")
