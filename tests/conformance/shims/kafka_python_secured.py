"""A plugin of pytest. kafka-python's tests of TLS and SASL start a broker of their own; they get a listener of the running one."""

import json
import os

import pytest


@pytest.fixture(autouse=True, scope="session")
def listeners_of_the_running_broker():
    from kafka import KafkaAdminClient
    from test.integration.fixtures import KafkaFixture, client_params

    class Listener(KafkaFixture):
        def get_topic_names(self):
            """The original runs `kafka-topics.sh`."""
            with KafkaAdminClient(**client_params(self, "topics")) as admin:
                return admin.list_topics()

    def instance(broker_id, transport, sasl_mechanism=None, **_):
        port = json.loads(os.environ["LISTENER_PORTS"])[transport]
        listener = Listener("127.0.0.1", port, broker_id, transport=transport, sasl_mechanism=sasl_mechanism, external=True)
        listener.ssl_dir = os.environ["CERTIFICATES"]
        return listener

    KafkaFixture.instance = instance
