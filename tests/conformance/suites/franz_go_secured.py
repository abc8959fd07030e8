"""franz-go's tests of SCRAM, and some of its other tests over TLS."""

from core import secured

from suites import franz_go

TITLE = "franz-go with TLS and SCRAM"
VERSION = franz_go.VERSION
ABOUT = "franz-go's tests of SCRAM, and tests of the suite above for groups, transactions, share groups and large records, over TLS and with an authorizer."
SETTINGS = {}
SUBSET = []
NEEDS = ["franz-go"]

# All subtests of TestTxnEtl: a skipped one keeps its place in a semaphore, and the others wait for ever.
PREFIXES = ("TestClient_", "TestGroupSimple", "TestPing", "TestTxnEtl")
TESTS = ("TestShareGroup",)


def prepare(cache):
    """Builds nothing: the program is that of the suite `franz-go`."""


def tests(cx):
    return [name for name in franz_go.tests(cx) if name in TESTS or name.startswith(PREFIXES)] + ["TestSCRAMAuth", "TestSCRAMAuthBadCredentials"]


def run(cx, names):
    broker = cx.start_broker(kinds=secured.SECURED, protocols=["SSL", "SASL_PLAINTEXT"])
    connection = {
        "KGO_SEEDS": f"127.0.0.1:{broker.ports['SSL']}",
        "KGO_TEST_SCRAM_SEEDS": f"127.0.0.1:{broker.ports['SASL_PLAINTEXT']}",
        "KGO_TEST_TLS": f"ca:{broker.ca_file}",
        "KGO_TEST_SCRAM": f"{secured.USER}:{secured.PASSWORD}",
    }
    return franz_go.run(cx, names, connection)
