package chronik.conformance;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.test.TestUtils;

/** One broker with a directory and a port of its own. It may be stopped and started again on both. */
abstract class BrokerProcess {
    private static final AtomicInteger COUNT = new AtomicInteger();
    private static int nextPort = Integer.getInteger("conformance.port.first", 0);

    final Settings settings;
    final Path directory;
    final Security security;
    /** By the name of the listener. */
    final Map<String, LoginRelay> relays = new TreeMap<>();
    private final int port = freePort();
    private Admin sharedAdmin;

    /** The kind of broker that the run is against: Apache Kafka, ours, or none at all when tests are only listed. */
    static BrokerProcess create(ClusterConfig config) throws Exception {
        Settings settings = new Settings(config);
        String kind = System.getProperty("conformance.against");
        switch (kind) {
            case "list":
                throw new Skip("listed: " + settings.asked());
            case "kafka":
                return new Kafka(settings);
            case "chronik":
                return new Chronik(settings);
            default:
                throw new IllegalArgumentException("no broker is called " + kind);
        }
    }

    BrokerProcess(Settings settings) throws Exception {
        this.settings = settings;
        security = new Security(settings.config());
        for (var listener : security.listenerUsers.entrySet()) {
            relays.put(listener.getKey(), new LoginRelay(listener.getValue()));
        }
        // A machine that a test has hung leaves its brokers' data behind: those of the next one are not among them.
        String name = "broker-" + ProcessHandle.current().pid() + "-" + COUNT.incrementAndGet();
        directory = Path.of(System.getProperty("conformance.directory"), name);
        Files.createDirectories(directory);
    }

    /** Started and serving when it returns. */
    abstract void start() throws Exception;

    /** A clean stop; nothing when it is stopped already. */
    abstract void stop();

    abstract boolean running();

    final int port() {
        return port;
    }

    /** Returns the port that the test's clients of a listener connect to. */
    final int port(ListenerName listener) {
        return relays.isEmpty() ? port : relays.get(listener.value()).port;
    }

    /** Returns a new client, which is a super user if the broker has logins. */
    final Admin admin() {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", bootstrap(), "security.protocol", security.protocol()));
        if (security.sasl) {
            config.putAll(Map.of("sasl.mechanism", "PLAIN", "sasl.jaas.config", Security.adminLogin("")));
        }
        return Admin.create(config);
    }

    /** Returns such a client that stays open until {@link #disconnect}. */
    final Admin sharedAdmin() {
        if (sharedAdmin == null) {
            sharedAdmin = admin();
        }
        return sharedAdmin;
    }

    final void disconnect() {
        Utils.closeQuietly(sharedAdmin, "admin client");
        relays.values().forEach(relay -> Utils.closeQuietly(relay, "relay"));
    }

    final void createScramUsers() throws Exception {
        var credential = new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096);
        for (var user : security.passwords.entrySet()) {
            var upsertion = new UserScramCredentialUpsertion(user.getKey(), credential, user.getValue());
            sharedAdmin().alterUserScramCredentials(List.of(upsertion)).all().get();
            TestUtils.waitForCondition(
                () -> sharedAdmin().describeUserScramCredentials().users().get().contains(user.getKey()), "no user " + user.getKey());
        }
    }

    final String bootstrap() {
        return "localhost:" + port;
    }

    /** Takes what it stored away. The log of a broker whose test failed can be kept with {@code -Dconformance.keep=true}. */
    final void remove() {
        if (Boolean.getBoolean("conformance.keep")) {
            return;
        }
        try (Stream<Path> paths = Files.walk(directory)) {
            for (Path path : paths.sorted(Comparator.reverseOrder()).toList()) {
                Files.deleteIfExists(path);
            }
        } catch (IOException e) {
            System.err.println("left behind: " + directory + ": " + e);
        }
    }

    static boolean listens(int port) {
        try (Socket ignored = new Socket(InetAddress.getLoopbackAddress(), port)) {
            return true;
        } catch (IOException e) {
            return false;
        }
    }

    /** Ports in turn, so that none is used again while connections of an earlier test still linger. */
    static synchronized int freePort() {
        int first = Integer.getInteger("conformance.port.first");
        int last = Integer.getInteger("conformance.port.last");
        for (int tried = first; tried <= last; tried++) {
            int port = nextPort;
            nextPort = port == last ? first : port + 1;
            try (ServerSocket socket = new ServerSocket(port, 1, InetAddress.getLoopbackAddress())) {
                return socket.getLocalPort();
            } catch (IOException taken) {
                continue;
            }
        }
        throw new IllegalStateException("no free port from " + first + " to " + last);
    }
}
