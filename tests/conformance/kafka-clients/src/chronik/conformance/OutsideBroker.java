package chronik.conformance;

import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import kafka.network.SocketServer;
import kafka.server.ControllerServer;
import kafka.server.KafkaBroker;
import kafka.server.KafkaConfig;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.TopicListing;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.MetadataCache;

/** Stands for a broker in another process, and answers the tests' questions about it over Kafka's protocol. */
final class OutsideBroker {
    /** The cluster starts and stops the process, and waits for it. */
    private static final Stub.Method DONE = arguments -> null;

    private OutsideBroker() {
    }

    /** The broker of a Java test, which can wait for its start and its end. */
    static KafkaBroker of(Supplier<List<Node>> aliveNodes) {
        MetadataCache cache = Stub.of(MetadataCache.class, Map.of("getAliveBrokerNodes", arguments -> aliveNodes.get()));
        return Stub.of(KafkaBroker.class, Map.of("metadataCache", arguments -> cache, "awaitShutdown", DONE));
    }

    /** The broker of a Scala test. */
    static KafkaBroker of(BrokerProcess broker, KafkaConfig config) {
        Properties compacted = new Properties();
        compacted.put("cleanup.policy", "compact");
        GroupCoordinator groups = Stub.of(GroupCoordinator.class, Map.of("groupMetadataTopicConfigs", arguments -> compacted));
        return Stub.of(KafkaBroker.class, Map.of(
            "startup", DONE,
            "shutdown", DONE,
            "config", arguments -> config,
            "brokerState", arguments -> BrokerState.RUNNING,
            "boundPort", boundPort(broker),
            "socketServer", socketServer(broker),
            "metadataCache", arguments -> metadataCache(broker),
            "groupCoordinator", arguments -> groups,
            "authorizerPlugin", arguments -> new OutsideAuthorizer(broker).plugin()
        ));
    }

    static ControllerServer controller(BrokerProcess broker) {
        Stub.Method topicIds = arguments -> CompletableFuture.completedFuture(topicIds(broker));
        return Stub.of(ControllerServer.class, Map.of(
            "controller", arguments -> Stub.of(Controller.class, Map.of("findAllTopicIds", topicIds)),
            "socketServer", socketServer(broker),
            "authorizerPlugin", arguments -> new OutsideAuthorizer(broker).plugin()
        ));
    }

    private static Stub.Method socketServer(BrokerProcess broker) {
        return arguments -> Stub.of(SocketServer.class, Map.of("boundPort", boundPort(broker)));
    }

    private static Stub.Method boundPort(BrokerProcess broker) {
        return arguments -> broker.port((ListenerName) arguments[0]);
    }

    private static MetadataCache metadataCache(BrokerProcess broker) {
        return Stub.of(MetadataCache.class, Map.of(
            "numPartitions", arguments -> partitions(broker, (String) arguments[0]).map(List::size),
            "getLeaderAndIsr", arguments -> partitions(broker, (String) arguments[0])
                .map(partitions -> partitions.get((Integer) arguments[1]))
                .map(partition -> new LeaderAndIsr(partition.leader().id(), partition.isr().stream().map(Node::id).toList()))
        ));
    }

    private static Optional<List<TopicPartitionInfo>> partitions(BrokerProcess broker, String topic) throws Exception {
        if (!topicIds(broker).containsKey(topic)) {
            return Optional.empty();
        }
        return Optional.of(broker.sharedAdmin().describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions());
    }

    private static Map<String, Uuid> topicIds(BrokerProcess broker) throws Exception {
        var topics = broker.sharedAdmin().listTopics(new ListTopicsOptions().listInternal(true)).listings().get();
        return topics.stream().collect(Collectors.toMap(TopicListing::name, TopicListing::topicId));
    }
}
