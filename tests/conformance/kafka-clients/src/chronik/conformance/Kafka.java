package chronik.conformance;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.kafka.server.common.MetadataVersion;

/** Apache Kafka, broker and controller in one, in the process of {@link KafkaHost}. */
final class Kafka extends BrokerProcess {
    private final Path properties;
    private boolean running;

    Kafka(Settings settings) throws Exception {
        super(settings);
        properties = directory.resolve("server.properties");
        try (var out = Files.newBufferedWriter(properties)) {
            file().store(out, null);
        }
        // Tests that name no version mean the newest, finished or not; the reference is Apache Kafka as it ships.
        MetadataVersion asked = settings.config().metadataVersion();
        MetadataVersion version = asked.isLessThan(MetadataVersion.latestProduction()) ? asked : MetadataVersion.latestProduction();
        String features = settings.config().features().entrySet().stream()
            .map(feature -> feature.getKey().featureName() + "=" + feature.getValue())
            .collect(Collectors.joining(","));
        KafkaHost.tell("format", properties.toString(), version.version(), features.isEmpty() ? "-" : features);
    }

    private Properties file() throws IOException {
        String listener = relays.isEmpty() ? settings.config().brokerListenerName().value() : "ADMIN";
        String protocol = security.protocol();
        int controllerPort = freePort();
        Map<String, String> values = new TreeMap<>();
        values.put("process.roles", "broker,controller");
        values.put("node.id", String.valueOf(Settings.NODE_ID));
        values.put("controller.quorum.voters", Settings.NODE_ID + "@localhost:" + controllerPort);
        values.put("listeners", listener + "://" + bootstrap() + ",CONTROLLER://localhost:" + controllerPort);
        values.put("advertised.listeners", listener + "://" + bootstrap());
        values.put("listener.security.protocol.map", listener + ":" + protocol + ",CONTROLLER:PLAINTEXT");
        values.put("inter.broker.listener.name", listener);
        values.put("controller.listener.names", "CONTROLLER");
        values.put("log.dirs", directory.resolve("data").toString());
        values.put("offsets.topic.replication.factor", "1");
        values.put("transaction.state.log.replication.factor", "1");
        values.put("transaction.state.log.min.isr", "1");
        values.put("share.coordinator.state.topic.replication.factor", "1");
        values.put("share.coordinator.state.topic.min.isr", "1");
        values.put("log.cleaner.dedupe.buffer.size", "2097152");
        relays.forEach((name, relay) -> {
            values.merge("listeners", "," + name + "://localhost:" + relay.brokerPort, String::concat);
            values.merge("advertised.listeners", "," + name + "://localhost:" + relay.port, String::concat);
            values.merge("listener.security.protocol.map", "," + name + ":" + protocol, String::concat);
            values.putAll(logins(name));
        });
        if (security.sasl) {
            values.put(Security.MECHANISMS, String.join(",", security.mechanisms));
            values.put("sasl.mechanism.inter.broker.protocol", "PLAIN");
            values.putAll(logins(listener));
        }
        if (security.acls) {
            values.put(Security.AUTHORIZER, "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
            // Broker and controller are one process and trust each other.
            values.put(Security.SUPER_USERS, String.join(";", security.superUsers) + ";User:ANONYMOUS");
        }
        values.putAll(settings.asked());
        Properties file = new Properties();
        file.putAll(values);
        return file;
    }

    /** The users that the tests' clients log in as. */
    private Map<String, String> logins(String listener) {
        StringBuilder users = new StringBuilder(" user_" + Security.ADMIN + "=\"" + Security.ADMIN_PASSWORD + '"');
        security.passwords.forEach((user, password) -> users.append(" user_" + user + "=\"" + password + '"'));
        String prefix = "listener.name." + listener.toLowerCase();
        return Map.of(
            prefix + ".plain.sasl.jaas.config", Security.adminLogin(users.toString()),
            prefix + ".scram-sha-256.sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required;"
        );
    }

    @Override
    void start() throws Exception {
        KafkaHost.tell("start", properties.toString());
        running = true;
        if (security.usesScram()) {
            createScramUsers();
        }
    }

    @Override
    void stop() {
        if (running) {
            running = false;
            KafkaHost.tell("stop");
        }
    }

    @Override
    boolean running() {
        return running;
    }
}
