"""Apache Kafka's tests of ACLs, SASL and quotas from its other modules, run in the same way as `kafka_clients`."""

from suites import kafka_clients

TITLE = "Apache Kafka's security tests"
VERSION = kafka_clients.VERSION
CLASSES = [
    "kafka.api.AuthorizerIntegrationTest",
    "kafka.api.SaslClientsWithInvalidCredentialsTest",
    "kafka.server.AlterUserScramCredentialsRequestTest",
    "kafka.server.DescribeUserScramCredentialsRequestTest",
    "org.apache.kafka.server.quota.ClientQuotasRequestTest",
    "org.apache.kafka.tools.AclCommandTest",
    "org.apache.kafka.tools.UserScramCredentialsCommandTest",
    "org.apache.kafka.tools.consumer.group.SaslClientsWithInvalidCredentialsTest",
]
ABOUT = (
    "Tests from the test archives of Kafka's modules `core`, `server` and `tools`: "
    + ", ".join(sorted({f"`{name.rpartition('.')[2]}`" for name in CLASSES}))
    + ". Where a test loads a Java class into the broker to give each listener a principal, a relay logs the connections in as "
    "that user, on both brokers. Not run: `BaseQuotaTest`, `RequestQuotaTest` and `ControllerMutationQuotaTest`, which read "
    "objects inside the broker, and the `EndToEndAuthorizationTest` classes, which need three brokers in one JVM."
)
SETTINGS = {}
SUBSET = [
    "AclCommandTest.testProducerConsumerCliWithAdminAPI",
    "AlterUserScramCredentialsRequestTest.*",
    "AuthorizerIntegrationTest.testAuthorizationWithTopic*Existing",
    "AuthorizerIntegrationTest.testProduceWith*",
    "ClientQuotasRequestTest.*",
]
NEEDS = ["kafka-clients"]

# It expects any exception, and would pass by the one that skips it.
LEFT_OUT = "AclCommandTest.testAclCliWithMisusingBootstrapControllerToServer"

run = kafka_clients.run


def prepare(cache):
    """Builds nothing: the class path is that of the suite `kafka-clients`."""


def tests(cx):
    return [name for name in kafka_clients.tests(cx) if name != LEFT_OUT]
