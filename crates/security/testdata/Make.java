import java.io.*;
import java.nio.file.*;
import java.security.KeyStore;
import java.util.*;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** The part of make.sh that needs Java. */
class Make {
    public static void main(String[] arguments) throws Exception {
        KeyStore source = KeyStore.getInstance(new File("open.p12"), new char[0]);
        String alias = source.aliases().nextElement();
        var chain = source.getCertificateChain(alias);
        for (String type : List.of("jks", "pkcs12")) {
            KeyStore store = KeyStore.getInstance(type);
            store.load(null, null);
            store.setKeyEntry("node", source.getKey(alias, new char[0]), "of-key".toCharArray(), chain);
            store.setCertificateEntry("ca", chain[1]);
            store.store(new FileOutputStream("java." + type), "of-store".toCharArray());
        }
        // The third column is the name, REFUSED if no rule matches, or INVALID.
        List<String> rows = new ArrayList<>();
        for (String row : Files.readAllLines(Path.of("principal_rules.tsv"))) {
            String[] columns = row.split("\t");
            String name;
            try {
                name = SslPrincipalMapper.fromRules(columns[0]).getName(columns[1]);
            } catch (IOException noMatch) {
                name = "REFUSED";
            } catch (IllegalArgumentException invalid) {
                name = "INVALID";
            }
            rows.add(columns[0] + "\t" + columns[1] + "\t" + name);
        }
        Files.write(Path.of("principal_rules.tsv"), rows);
    }
}
