import java.io.FileReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Writes records, waits until nine tenths have left the disk, and reads them back. Arguments: properties, topic, count. */
public class TieredRecords {
    static final int VALUE_BYTES = 10_000;
    static final long FIRST_MS = 1_700_000_000_000L;
    /** Each value is another window of these bytes. */
    static final byte[] NOISE = new byte[16 << 20];

    public static void main(String[] arguments) throws Exception {
        var properties = new Properties();
        properties.load(new FileReader(arguments[0]));
        properties.putAll(Map.of("batch.size", "200000", "receive.buffer.bytes", "-1", "auto.offset.reset", "none"));
        properties.put("fetch.max.wait.ms", "20");
        var partition = new TopicPartition(arguments[1], 0);
        long count = Long.parseLong(arguments[2]);
        new Random(0).nextBytes(NOISE);
        try (var producer = new KafkaProducer<>(properties, new ByteArraySerializer(), new ByteArraySerializer())) {
            for (long offset = 0; offset < count; offset++) {
                producer.send(new ProducerRecord<>(partition.topic(), 0, FIRST_MS + offset, null, value(offset)));
            }
        }
        System.out.println("written");
        try (var admin = Admin.create(properties)) {
            var localStart = Map.of(partition, OffsetSpec.earliestLocal());
            while (admin.listOffsets(localStart).partitionResult(partition).get().offset() < count / 10 * 9) {
                Thread.sleep(100);
            }
        }
        try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seekToBeginning(List.of(partition));
            compare(consumer, 0, count);
            for (long from = count / 23; from < count; from += count / 23) {
                consumer.seek(partition, consumer.offsetsForTimes(Map.of(partition, FIRST_MS + from)).get(partition).offset());
                compare(consumer, from, Math.min(count, from + count / 200));
            }
        }
        System.out.println("all records are equal");
    }

    static byte[] value(long offset) {
        int start = (int) (offset * 7919 % (NOISE.length - VALUE_BYTES));
        return Arrays.copyOfRange(NOISE, start, start + VALUE_BYTES);
    }

    static void compare(KafkaConsumer<byte[], byte[]> consumer, long next, long end) {
        while (next < end) {
            for (var record : consumer.poll(Duration.ofSeconds(1))) {
                if (record.offset() != next || record.timestamp() != FIRST_MS + next || !Arrays.equals(record.value(), value(next))) {
                    throw new AssertionError("offset " + next + " differs: " + record);
                }
                next++;
            }
        }
    }
}
