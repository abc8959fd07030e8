import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producers with default settings, each on a thread of its own. Arguments: producers, bytes of key and value together.
 * Reads the commands "connect ADDRESS TOPIC" and "produce RECORDS", and answers each with "done". Exits on any error.
 */
public class Producers {
    private static final Callback EXIT_ON_ERROR = (metadata, error) -> {
        if (error != null) exit(error);
    };

    public static void main(String[] arguments) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> exit(error));
        int count = Integer.parseInt(arguments[0]);
        byte[] value = new byte[Integer.parseInt(arguments[1]) - Long.BYTES];
        new Random(0).nextBytes(value);
        List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        String topic = null;
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; System.out.println("done")) {
            String[] words = line.split(" ");
            if (words[0].equals("produce")) {
                produce(producers, topic, Long.parseLong(words[1]) / count, value);
                continue;
            }
            producers.forEach(KafkaProducer::close);
            producers.clear();
            topic = words[2];
            Map<String, Object> settings = Map.of("bootstrap.servers", words[1]);
            while (producers.size() < count) {
                producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
            }
        }
    }

    private static void produce(List<KafkaProducer<byte[], byte[]>> producers, String topic, long each, byte[] value)
            throws InterruptedException {
        List<Thread> threads = new ArrayList<>();
        for (KafkaProducer<byte[], byte[]> producer : producers) {
            long first = threads.size() * each;
            threads.add(new Thread(() -> {
                for (long number = first; number < first + each; number++) {
                    byte[] key = ByteBuffer.allocate(Long.BYTES).putLong(number).array();
                    producer.send(new ProducerRecord<>(topic, key, value), EXIT_ON_ERROR);
                }
                producer.flush();
            }));
        }
        threads.forEach(Thread::start);
        for (Thread thread : threads) thread.join();
    }

    private static void exit(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }
}
