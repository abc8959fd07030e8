package chronik.conformance;

import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.test.api.ClusterConfig;

/** The cluster of a Scala test. One process stands for all its brokers and for its controller. */
public final class OutsideQuorum {
    /** Prefixes of the settings that a test chooses. The others describe the ports, files and threads of its harness. */
    private static final List<String> OF_THE_TEST = List.of(
        "group.", "offsets.", "transaction.", "num.partitions", "unstable.api.",
        Security.AUTHORIZER, Security.SUPER_USERS, Security.PRINCIPAL_BUILDER, Security.MECHANISMS
    );

    private BrokerCluster cluster;

    /** Starts the process with the settings of the first broker. */
    public KafkaBroker broker(KafkaConfig config) {
        if (cluster == null) {
            Map<String, String> settings = new TreeMap<>(Map.of(Security.AUTHORIZER, ""));
            config.originals().forEach((name, value) -> {
                if (name.equals("listeners") || OF_THE_TEST.stream().anyMatch(name::startsWith)) {
                    settings.put(name.equals("listeners") ? Security.LISTENERS : name, value.toString());
                }
            });
            var builder = ClusterConfig.defaultBuilder().setServerProperties(settings);
            cluster = new BrokerCluster(builder.setBrokerSecurityProtocol(config.interBrokerSecurityProtocol()).build(), true);
            cluster.start();
        }
        return OutsideBroker.of(cluster.process(), config);
    }

    public ControllerServer controller() {
        return OutsideBroker.controller(cluster.process());
    }

    public void stop() {
        if (cluster != null) {
            cluster.stop();
        }
    }
}
