import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.HexFormat;
import java.util.Scanner;
import org.apache.kafka.coordinator.group.GroupCoordinatorRecordSerde;

/**
 * Decodes records of __consumer_offsets with Apache Kafka's code and prints them. Reads "KEY VALUE" in hexadecimal from
 * standard input. Fails if Kafka would have written other bytes for the same content.
 */
public class GroupRecords {
    public static void main(String[] arguments) {
        var serde = new GroupCoordinatorRecordSerde();
        for (Scanner input = new Scanner(System.in); input.hasNext(); ) {
            byte[] key = HexFormat.of().parseHex(input.next());
            byte[] value = HexFormat.of().parseHex(input.next());
            var record = serde.deserialize(ByteBuffer.wrap(key), ByteBuffer.wrap(value));
            if (!Arrays.equals(key, serde.serializeKey(record)) || !Arrays.equals(value, serde.serializeValue(record))) {
                throw new AssertionError("Kafka encodes this record differently: " + record);
            }
            System.out.println(record);
        }
    }
}
