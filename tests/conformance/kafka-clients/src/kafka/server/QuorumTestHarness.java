package kafka.server;

import chronik.conformance.OutsideQuorum;
import java.util.List;
import java.util.Properties;
import java.util.stream.Stream;
import kafka.utils.Logging;
import kafka.utils.TestInfoUtils;
import org.apache.kafka.clients.consumer.GroupProtocol;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Time;
import org.junit.jupiter.api.TestInfo;
import scala.Option;
import scala.collection.Seq;
import scala.jdk.javaapi.CollectionConverters;

/** Replaces the base class of Apache Kafka's Scala tests, so that their broker is a separate process. */
public abstract class QuorumTestHarness implements Logging {
    private final OutsideQuorum quorum = new OutsideQuorum();
    private TestInfo test;

    public static Stream<String> getTestGroupProtocolParametersAll() {
        return Stream.of("classic", "consumer");
    }

    public void setUp(TestInfo test) {
        this.test = test;
    }

    public void tearDown() {
        quorum.stop();
    }

    public KafkaBroker createBroker(KafkaConfig config, Time time, boolean startup, Option<String> threadNamePrefix) {
        return quorum.broker(config);
    }

    /** Scala's name for the default of the fourth argument. */
    public Option<String> createBroker$default$4() {
        return Option.empty();
    }

    public ControllerServer controllerServer() {
        return quorum.controller();
    }

    /** Without controllers, the tests' helpers ask the broker. */
    public Seq<ControllerServer> controllerServers() {
        return CollectionConverters.asScala(List.<ControllerServer>of());
    }

    public Seq<Properties> kraftControllerConfigs(TestInfo test) {
        return CollectionConverters.asScala(List.of(new Properties()));
    }

    public SecurityProtocol controllerListenerSecurityProtocol() {
        return SecurityProtocol.PLAINTEXT;
    }

    public Option<GroupProtocol> maybeGroupProtocolSpecified() {
        return TestInfoUtils.maybeGroupProtocolSpecified(test);
    }

    @Override
    public String logIdent() {
        return null;
    }

    @Override
    public void logIdent_$eq(String prefix) {
    }
}
