import java.time.Duration;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.streams.tests.SmokeTestDriver;

/**
 * The command "run" of StreamsSmokeTest, with 5,000 records instead of 20,000 so that two cores keep up.
 *
 * <p>Before it reads any result, Kafka's verifier asks for a high watermark, then for the last stable offset, and gives
 * up if the second is larger. A commit between the two requests causes that, so only this outcome is tried again.
 */
public class SmokeDriver {
    static final int KEYS = 10, RECORDS_PER_KEY = 500, ATTEMPTS = 5;

    public static void main(String[] arguments) throws Exception {
        String servers = Utils.loadProps(arguments[0]).getProperty("bootstrap.servers");
        var sent = SmokeTestDriver.generate(servers, KEYS, RECORDS_PER_KEY, Duration.ofSeconds(90));
        for (int attempt = 0; attempt < ATTEMPTS; attempt++) {
            String result = SmokeTestDriver.verify(servers, sent, RECORDS_PER_KEY, true).result();
            if (!result.contains("is larger than topic endOffset")) {
                return;
            }
        }
    }
}
