package chronik.conformance;

import java.net.InetAddress;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.test.JaasUtils;
import org.apache.kafka.common.test.api.ClusterConfig;
import org.apache.kafka.common.utils.Utils;

/** The authentication and authorization that a test asks for, in terms that both brokers have. */
final class Security {
    static final String AUTHORIZER = "authorizer.class.name";
    static final String SUPER_USERS = "super.users";
    static final String PRINCIPAL_BUILDER = "principal.builder.class";
    static final String MECHANISMS = "sasl.enabled.mechanisms";
    /** The value of {@code listeners} in a Scala test, of which only the names count. */
    static final String LISTENERS = "conformance.listeners";
    /** The broker settings that this class replaces. */
    static final Set<String> REPLACED = Set.of(AUTHORIZER, MECHANISMS, "sasl.mechanism.inter.broker.protocol");

    static final String ADMIN = JaasUtils.KAFKA_PLAIN_ADMIN;
    static final String ADMIN_PASSWORD = JaasUtils.KAFKA_PLAIN_ADMIN_PASSWORD;

    final boolean sasl;
    final boolean acls;
    final Set<String> mechanisms = new TreeSet<>(Set.of("PLAIN"));
    final Set<String> superUsers = new TreeSet<>(Set.of("User:" + ADMIN));
    /** Passwords of the users beside the administrator. */
    final Map<String, String> passwords = new TreeMap<>();
    /** The user of each listener, if the test's principal builder derives it from the listener: see {@link LoginRelay}. */
    final Map<String, String> listenerUsers = new TreeMap<>();
    /** The type of the test's principals. The broker knows them as users. */
    String principalType = "User";

    Security(ClusterConfig config) throws ClassNotFoundException {
        Map<String, String> asked = config.serverProperties();
        SecurityProtocol protocol = config.brokerSecurityProtocol();
        if (protocol != SecurityProtocol.PLAINTEXT && protocol != SecurityProtocol.SASL_PLAINTEXT) {
            throw new Skip("needs the key stores of the test: " + protocol);
        }
        if (asked.containsKey(PRINCIPAL_BUILDER)) {
            var builder = Utils.newInstance(asked.get(PRINCIPAL_BUILDER), KafkaPrincipalBuilder.class);
            for (String listener : items(asked.getOrDefault(LISTENERS, config.brokerListenerName().value()))) {
                String name = listener.split(":")[0];
                var principal = builder.build(new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), name));
                principalType = principal.getPrincipalType();
                listenerUsers.put(name, principal.getName());
                passwords.put(principal.getName(), LoginRelay.PASSWORD);
            }
        }
        mechanisms.addAll(items(asked.getOrDefault(MECHANISMS, "")));
        if (usesScram()) {
            passwords.put(kafka.security.JaasTestUtils.KAFKA_SCRAM_ADMIN, kafka.security.JaasTestUtils.KAFKA_SCRAM_ADMIN_PASSWORD);
        } else if (protocol == SecurityProtocol.SASL_PLAINTEXT) {
            passwords.put(JaasUtils.KAFKA_PLAIN_USER1, JaasUtils.KAFKA_PLAIN_USER1_PASSWORD);
        }
        sasl = !passwords.isEmpty();
        // Kafka's test cluster has an authorizer whenever it has SASL.
        acls = asked.containsKey(AUTHORIZER) ? !asked.get(AUTHORIZER).isEmpty() : sasl;
        items(asked.getOrDefault(SUPER_USERS, "")).forEach(user -> superUsers.add(user.replace(principalType + ":", "User:")));
    }

    boolean usesScram() {
        return mechanisms.contains("SCRAM-SHA-256");
    }

    String protocol() {
        return sasl ? "SASL_PLAINTEXT" : "PLAINTEXT";
    }

    /** Returns the JAAS entry of the administrator, with further options. */
    static String adminLogin(String options) {
        return "org.apache.kafka.common.security.plain.PlainLoginModule required"
            + " username=\"" + ADMIN + "\" password=\"" + ADMIN_PASSWORD + "\"" + options + ";";
    }

    private static List<String> items(String list) {
        return Arrays.stream(list.split("[,;]")).filter(item -> !item.isEmpty()).toList();
    }
}
