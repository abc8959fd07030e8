import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import org.HdrHistogram.Histogram;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Kafka's producers and a consumer group on one topic, with default settings. Arguments: producers, consumers, partitions, bytes
 * of key and value together. Commands: "open TOPIC ADDRESSES", "close TOPIC", and "run TOPIC RECORDS_PER_SECOND MILLISECONDS",
 * in which the rate 0 means full speed.
 */
public class Clients {
    private static final long MILLISECOND = 1_000_000;
    private static final Duration TIMEOUT = Duration.ofSeconds(90);
    private static int producerCount, consumerCount, partitions, recordBytes;

    private final String topic;
    private final List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
    private final List<Thread> consumers = new ArrayList<>();
    private final Map<Thread, Integer> assigned = new ConcurrentHashMap<>();
    private volatile Run current = new Run();
    private volatile boolean closed;

    public static void main(String[] arguments) throws Exception {
        producerCount = Integer.parseInt(arguments[0]);
        consumerCount = Integer.parseInt(arguments[1]);
        partitions = Integer.parseInt(arguments[2]);
        recordBytes = Integer.parseInt(arguments[3]);
        Map<String, Clients> topics = new HashMap<>();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            Clients clients = topics.computeIfAbsent(words[1], Clients::new);
            try {
                String numbers = "";
                switch (words[0]) {
                    case "open" -> clients.open(words[2]);
                    case "close" -> topics.remove(words[1]).close();
                    default -> numbers = clients.run(Long.parseLong(words[2]), Long.parseLong(words[3]) * MILLISECOND);
                }
                System.out.println("done " + numbers);
            } catch (Exception error) {
                System.out.println(error.toString().replace('\n', ' '));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private Clients(String topic) {
        this.topic = topic;
    }

    private void open(String addresses) throws Exception {
        while (producers.size() < producerCount) {
            Map<String, Object> settings = Map.of("bootstrap.servers", addresses);
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
        }
        while (consumers.size() < consumerCount) consumers.add(start(() -> consume(addresses)));
        int share = partitions / consumerCount;
        await("the group's assignment", () -> consumers.stream().allMatch(thread -> assigned.getOrDefault(thread, 0) == share));
    }

    private void close() throws InterruptedException {
        closed = true;
        producers.forEach(producer -> producer.close(Duration.ZERO));
        for (Thread consumer : consumers) consumer.join(TIMEOUT.toMillis());
    }

    /** Ends when every record is acknowledged and has reached a consumer. */
    private String run(long rate, long duration) throws Exception {
        Run run = current = new Run();
        List<Thread> threads = new ArrayList<>();
        for (var producer : producers) threads.add(start(() -> produce(producer, run, rate, duration)));
        for (Thread thread : threads) thread.join();
        await("all records to be acknowledged and consumed", run::isComplete);
        return run.numbers();
    }

    private void produce(KafkaProducer<byte[], byte[]> producer, Run run, long rate, long duration) {
        // The producer copies a value before send() returns.
        byte[] value = new byte[recordBytes - Integer.BYTES];
        new Random(0).nextBytes(value);
        for (long count = 0; run.error == null; count++) {
            // Latency counts from the time at which a record was due, also if the producer was blocked then.
            long due = rate == 0 ? System.nanoTime() : run.began + count * producerCount * 1000 / rate * MILLISECOND;
            if (due - run.began >= duration) return;
            for (long early; (early = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(early);
            ByteBuffer.wrap(value).putLong(due);
            byte[] key = ByteBuffer.allocate(Integer.BYTES).putInt(run.nextKey()).array();
            producer.send(new ProducerRecord<>(topic, key, value), (metadata, error) -> run.acknowledged(due, error));
        }
    }

    private void consume(String addresses) {
        Map<String, Object> settings = Map.of("bootstrap.servers", addresses, "group.id", topic, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (!closed) {
                var records = consumer.poll(Duration.ofMillis(500));
                if (records.isEmpty()) assigned.put(Thread.currentThread(), consumer.assignment().size());
                for (var record : records) {
                    current.consumed(ByteBuffer.wrap(record.key()).getInt(), ByteBuffer.wrap(record.value()).getLong());
                }
            }
        }
    }

    private Thread start(Runnable work) {
        Thread thread = new Thread(work);
        thread.setUncaughtExceptionHandler((ended, error) -> current.error = error);
        thread.start();
        return thread;
    }

    private void await(String what, BooleanSupplier holds) throws Exception {
        for (long began = System.nanoTime(); current.error == null && !holds.getAsBoolean(); Thread.sleep(5)) {
            if (System.nanoTime() - began > TIMEOUT.toNanos()) throw new TimeoutException("waited in vain for " + what);
        }
        if (current.error != null) throw new Exception(current.error);
    }

    /** The records of one command. Times are nanoseconds. */
    private static class Run {
        private final Histogram acknowledgement = new Histogram(3), delivery = new Histogram(3);
        private final BitSet consumedKeys = new BitSet();
        private int sent;
        final long began = System.nanoTime();
        volatile Throwable error;

        synchronized int nextKey() {
            return sent++;
        }

        synchronized void acknowledged(long due, Exception failure) {
            if (failure == null) acknowledgement.recordValue(System.nanoTime() - due);
            else error = failure;
        }

        /** Counts each record of this run once: after a rebalance, a group repeats those since its last commit. */
        synchronized void consumed(int key, long due) {
            if (due - began < 0 || consumedKeys.get(key)) return;
            consumedKeys.set(key);
            delivery.recordValue(System.nanoTime() - due);
        }

        synchronized boolean isComplete() {
            return acknowledgement.getTotalCount() == sent && delivery.getTotalCount() == sent;
        }

        synchronized String numbers() {
            return "%s %s %s %s %s %s".formatted(sent, System.nanoTime() - began,
                    delivery.getValueAtPercentile(50), delivery.getValueAtPercentile(99),
                    acknowledgement.getValueAtPercentile(99), acknowledgement.getMaxValue());
        }
    }
}
