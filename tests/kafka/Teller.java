import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The application of tests/e2e/harness/teller.py, with the same arguments and with transaction version 2. */
public class Teller {
    public static void main(String[] arguments) throws Exception {
        int teller = Integer.parseInt(arguments[1]);
        String name = "teller-" + teller, changelog = "balances-" + teller;
        Map<String, Object> settings = Map.of(
            "bootstrap.servers", arguments[0], "transactional.id", name, "group.id", name, "max.poll.records", arguments[2],
            "enable.auto.commit", "false", "isolation.level", "read_committed", "auto.offset.reset", "earliest");
        var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        var balances = new HashMap<String, Integer>();
        var partitions = List.of(new TopicPartition(changelog, 0), new TopicPartition(changelog, 1));
        consumer.assign(partitions);
        var ends = consumer.endOffsets(partitions);
        while (partitions.stream().anyMatch(partition -> consumer.position(partition) < ends.get(partition))) {
            consumer.poll(Duration.ofMillis(100)).forEach(record -> balances.put(record.key(), Integer.valueOf(record.value())));
        }
        consumer.assign(List.of(new TopicPartition("transfers", teller)));
        while (true) {
            var transfers = consumer.poll(Duration.ofMillis(100));
            if (transfers.isEmpty()) {
                continue;
            }
            producer.beginTransaction();
            for (var transfer : transfers) {
                String[] words = transfer.value().split(" ");
                for (int side = 0; side < 2; side++) {
                    int balance = balances.merge(words[side], (2 * side - 1) * Integer.parseInt(words[2]), Integer::sum);
                    producer.send(new ProducerRecord<>(changelog, Integer.parseInt(words[side]) % 2, words[side], "" + balance));
                }
                producer.send(new ProducerRecord<>("done", teller, null, "" + transfer.offset()));
            }
            producer.sendOffsetsToTransaction(transfers.nextOffsets(), consumer.groupMetadata());
            producer.commitTransaction();
            System.out.println("committed");
            Thread.sleep(5);
        }
    }
}
