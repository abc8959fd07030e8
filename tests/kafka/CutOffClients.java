import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs producers and consumers, and prints the name of a client with the value of each record that it has written or read.
 * Arguments: the brokers, then NAME,ROLE,TOPIC[,KEY=VALUE]... for each client. A producer's value is the time of its send call.
 */
public class CutOffClients {
    public static void main(String[] arguments) {
        for (String client : List.of(arguments).subList(1, arguments.length)) {
            String[] parts = client.split(",");
            Properties settings = new Properties();
            settings.put("bootstrap.servers", arguments[0]);
            for (int index = 3; index < parts.length; index++) {
                settings.put(parts[index].split("=")[0], parts[index].split("=")[1]);
            }
            Runnable producer = () -> produce(parts[0], parts[2], settings);
            Runnable consumer = () -> consume(parts[0], parts[2], settings);
            new Thread(parts[1].equals("producer") ? producer : consumer).start();
        }
    }

    static void produce(String name, String topic, Properties settings) {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (true) {
                String value = String.valueOf(System.currentTimeMillis());
                producer.send(new ProducerRecord<>(topic, value), (written, error) -> {
                    if (error == null) {
                        System.out.println(name + "," + value);
                    }
                });
                Thread.sleep(100);
            }
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    static void consume(String name, String topic, Properties settings) {
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            var partition = new TopicPartition(topic, 0);
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            while (true) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> System.out.println(name + "," + record.value()));
            }
        }
    }
}
