package chronik.conformance;

import java.lang.reflect.Proxy;
import java.util.List;
import java.util.Map;
import java.util.function.Supplier;
import kafka.server.KafkaBroker;
import org.apache.kafka.common.Node;
import org.apache.kafka.metadata.MetadataCache;

/** Stands for a broker in another process. A test can wait for its start and its end; any other call skips the test. */
final class OutsideBroker {
    private OutsideBroker() {
    }

    /** {@code aliveNodes} asks the broker over Kafka's protocol. */
    static KafkaBroker of(Supplier<List<Node>> aliveNodes) {
        MetadataCache cache = proxy(MetadataCache.class, Map.of("getAliveBrokerNodes", aliveNodes));
        // BrokerCluster.shutdownBroker returns when the process has ended, so nothing is left to wait for.
        return proxy(KafkaBroker.class, Map.of("metadataCache", () -> cache, "awaitShutdown", () -> null));
    }

    private static <T> T proxy(Class<T> type, Map<String, Supplier<?>> methods) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (self, method, arguments) -> {
            if (!methods.containsKey(method.getName())) {
                throw new Skip("calls " + type.getSimpleName() + "." + method.getName() + " of a broker in another process");
            }
            return methods.get(method.getName()).get();
        }));
    }
}
