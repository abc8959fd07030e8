import java.io.FileInputStream;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Logins TOPIC PAUSE_MS FILE...
 *
 * <p>With each file of client properties: produces a record before and after a pause, and reads the second one. Prints the
 * client id with "served" or "refused".
 */
public class Logins {
    public static void main(String[] arguments) throws Exception {
        var partition = new TopicPartition(arguments[0], 0);
        for (var file : Arrays.copyOfRange(arguments, 2, arguments.length)) {
            var properties = new Properties();
            try (var input = new FileInputStream(file)) {
                properties.load(input);
            }
            var name = properties.getProperty("client.id");
            var pauseMs = Long.parseLong(arguments[1]);
            new Thread(() -> System.out.println(name + " " + attempt(properties, name, partition, pauseMs))).start();
        }
    }

    static String attempt(Properties properties, String name, TopicPartition partition, long pauseMs) {
        try (var producer = new KafkaProducer<>(properties, new StringSerializer(), new StringSerializer());
                var consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer())) {
            consumer.partitionsFor(partition.topic());
            var record = new ProducerRecord<String, String>(partition.topic(), name);
            producer.send(record).get();
            Thread.sleep(pauseMs);
            consumer.assign(List.of(partition));
            consumer.seek(partition, producer.send(record).get().offset());
            var value = consumer.poll(Duration.ofSeconds(60)).iterator().next().value();
            return value.equals(name) ? "served" : "read " + value;
        } catch (AuthenticationException error) {
            return "refused";
        } catch (ExecutionException | InterruptedException | RuntimeException error) {
            return error + ", caused by " + error.getCause();
        }
    }
}
