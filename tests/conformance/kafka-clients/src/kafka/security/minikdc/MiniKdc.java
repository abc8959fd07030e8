package kafka.security.minikdc;

import java.util.Properties;

/** Replaces the Kerberos server that the SASL tests link to and do not use. The original needs Apache Directory Server. */
public class MiniKdc {
    public static Properties createConfig() {
        return new Properties();
    }
}
