package chronik.conformance;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.FeatureUpdate;
import org.apache.kafka.server.common.MetadataVersion;

/** Our own server. */
final class Chronik extends BrokerProcess {
    private static final long READY_MS = 30_000;
    private static final long STOP_S = 30;
    private static final int REFUSED_SETTINGS = 3;

    /**
     * Settings that are not handed on, by the beginning of their names. Most classes give them to every test, also to those that use
     * nothing of what they are about; a test that does use it fails by itself.
     */
    private static final List<String> NOT_HANDED_ON = List.of(
        // the replicas of internal topics, which follow replication_factor
        "transaction.state.log.replication.factor", "transaction.state.log.min.isr",
        "share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr",
        // threads, batching and polling of Apache Kafka's coordinators
        "group.coordinator.", "group.consumer.regex.refresh.interval.ms", "transaction.abort.timed.out.transaction.cleanup.interval.ms",
        // several brokers: copies, elections, heartbeats between nodes, a stop that hands partitions over
        "offsets.topic.replication.factor", "default.replication.factor", "min.insync.replicas", "replica.", "controlled.shutdown.",
        "unclean.leader.election.", "auto.leader.rebalance.", "broker.heartbeat.interval.ms", "broker.session.timeout.ms",
        // how soon chores of Apache Kafka's begin; here a deleted topic's files go at once
        "log.initial.task.delay.ms", "log.segment.delete.delay.ms",
        // Apache Kafka's own unfinished work
        "unstable.api.versions.enable", "unstable.feature.versions.enable"
    );

    private Process process;
    private boolean broughtDown;

    Chronik(Settings settings) throws Exception {
        super(settings);
        Files.writeString(directory.resolve("chronik.toml"), file() + securityTables());
    }

    private String file() {
        StringBuilder text = new StringBuilder("node_id = " + Settings.NODE_ID + "\n");
        text.append("[node.addresses]\nkafka = \"127.0.0.1:" + port() + "\"\n");
        text.append("[node.advertise]\nkafka = \"" + bootstrap() + "\"\n[kafka]\n");
        for (Map.Entry<String, String> setting : settings.asked().entrySet()) {
            if (NOT_HANDED_ON.stream().noneMatch(setting.getKey()::startsWith)) {
                text.append('"' + setting.getKey() + "\" = " + toml(setting.getValue()) + "\n");
            }
        }
        return text.toString();
    }

    private String securityTables() throws IOException {
        StringBuilder text = new StringBuilder();
        if (security.acls) {
            text.append("[acl]\nenabled = true\nsuper_users = [\"" + String.join("\", \"", security.superUsers) + "\"]\n");
        } else if (security.sasl) {
            // Unlike Kafka, Chronik enforces ACLs by default once it has an administrator.
            text.append("[acl]\nenabled = false\n");
        }
        if (security.sasl) {
            text.append("""
                [security]
                protocol = "SASL_PLAINTEXT"
                [sasl]
                mechanisms = "%s"
                allow_plain_without_tls = true
                admin_user = "%s"
                admin_password_file = "%s"
                """.formatted(
                    String.join(",", security.mechanisms), Security.ADMIN,
                    Files.writeString(Files.createTempFile(directory, "admin", ".password"), Security.ADMIN_PASSWORD)));
        }
        relays.forEach((name, relay) -> text.append("""
            [[listeners]]
            name = "%s"
            address = "127.0.0.1:%d"
            advertise = "localhost:%d"
            protocol = "SASL_PLAINTEXT"
            """.formatted(name, relay.brokerPort, relay.port)));
        return text.toString();
    }

    /** Settings are text in a test's annotation; TOML tells numbers and truth from text. */
    private static String toml(String value) {
        return value.matches("true|false|-?[0-9]+") ? value : '"' + value + '"';
    }

    @Override
    void start() throws Exception {
        Path log = directory.resolve("broker.log");
        process = new ProcessBuilder(
            System.getProperty("conformance.server"), "start",
            "--config", directory.resolve("chronik.toml").toString(), "--data-dir", directory.resolve("data").toString()
        ).redirectErrorStream(true).redirectOutput(ProcessBuilder.Redirect.appendTo(log.toFile())).start();
        long deadline = System.currentTimeMillis() + READY_MS;
        while (!listens(port())) {
            if (!process.isAlive()) {
                ended(Files.readString(log));
            }
            if (System.currentTimeMillis() > deadline) {
                throw new IllegalStateException("not ready: " + Files.readString(log));
            }
            Thread.sleep(5);
        }
        if (!broughtDown) {
            createScramUsers();
            bringDown();
            broughtDown = true;
        }
    }

    /** Apache Kafka gets an older level of its features when its data are formatted; ours begins with the newest. */
    private void bringDown() throws Exception {
        Map<String, FeatureUpdate> updates = new TreeMap<>();
        MetadataVersion version = settings.config().metadataVersion();
        if (version.isLessThan(MetadataVersion.latestProduction())) {
            updates.put(MetadataVersion.FEATURE_NAME, downgrade(version.featureLevel()));
        }
        settings.config().features().forEach((feature, level) -> {
            if (level < feature.latestProduction()) {
                updates.put(feature.featureName(), downgrade(level));
            }
        });
        if (updates.isEmpty()) {
            return;
        }
        try (Admin admin = admin()) {
            admin.updateFeatures(updates).all().get();
        }
    }

    private static FeatureUpdate downgrade(short level) {
        return new FeatureUpdate(level, FeatureUpdate.UpgradeType.SAFE_DOWNGRADE);
    }

    /** A setting that the server does not know or take is a reason to skip; anything else is a failure. */
    private void ended(String log) {
        if (process.exitValue() == REFUSED_SETTINGS && log.contains("CHK01")) {
            Matcher refused = Pattern.compile("CHK01\\d\\d[^\\n]*").matcher(log);
            throw new Skip("a setting that is not served: " + (refused.find() ? refused.group() : log));
        }
        throw new IllegalStateException("ended with " + process.exitValue() + ": " + log);
    }

    @Override
    void stop() {
        if (!running()) {
            return;
        }
        process.destroy();
        try {
            if (!process.waitFor(STOP_S, TimeUnit.SECONDS)) {
                process.destroyForcibly();
                throw new IllegalStateException("did not stop on SIGTERM");
            }
        } catch (InterruptedException e) {
            process.destroyForcibly();
            Thread.currentThread().interrupt();
        }
    }

    @Override
    boolean running() {
        return process != null && process.isAlive();
    }
}
