package chronik.conformance;

import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.common.message.SaslAuthenticateRequestData;
import org.apache.kafka.common.message.SaslHandshakeRequestData;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.requests.RequestHeader;
import org.apache.kafka.common.requests.SaslAuthenticateRequest;
import org.apache.kafka.common.requests.SaslHandshakeRequest;
import org.apache.kafka.common.utils.Utils;

/**
 * Gives all clients of a plaintext listener one principal, which the tests do with a Java class in the broker. The broker advertises
 * the relay's port. The relay logs each connection in with SASL PLAIN, and then copies its bytes unchanged.
 */
final class LoginRelay implements AutoCloseable {
    static final String PASSWORD = "password-of-the-relay";

    final int brokerPort = BrokerProcess.freePort();
    final int port = BrokerProcess.freePort();
    private final ServerSocket listener = new ServerSocket(port, 50, InetAddress.getLoopbackAddress());

    LoginRelay(String user) throws IOException {
        spawn(() -> {
            while (true) {
                Socket client = listener.accept();
                spawn(() -> relay(client, user));
            }
        });
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }

    private void relay(Socket client, String user) throws IOException {
        try (client; Socket broker = new Socket(InetAddress.getLoopbackAddress(), brokerPort)) {
            client.setTcpNoDelay(true);
            broker.setTcpNoDelay(true);
            byte[] login = ("\0" + user + "\0" + PASSWORD).getBytes(StandardCharsets.UTF_8);
            ask(broker, new SaslHandshakeRequest.Builder(new SaslHandshakeRequestData().setMechanism("PLAIN")).build());
            ask(broker, new SaslAuthenticateRequest.Builder(new SaslAuthenticateRequestData().setAuthBytes(login)).build());
            spawn(() -> {
                client.getInputStream().transferTo(broker.getOutputStream());
                broker.shutdownOutput();
            });
            broker.getInputStream().transferTo(client.getOutputStream());
        }
    }

    /** Ignores the response: the broker closes the connection after a failed login. */
    private static void ask(Socket broker, AbstractRequest request) throws IOException {
        byte[] frame = Utils.toArray(request.serializeWithHeader(new RequestHeader(request.apiKey(), request.version(), "relay", 0)));
        var out = new DataOutputStream(broker.getOutputStream());
        out.writeInt(frame.length);
        out.write(frame);
        var in = new DataInputStream(broker.getInputStream());
        in.readNBytes(in.readInt());
    }

    private interface Work {
        void run() throws IOException;
    }

    private static void spawn(Work work) {
        Thread thread = new Thread(() -> {
            try {
                work.run();
            } catch (IOException closed) {
                // Each thread ends with its socket.
            }
        }, "login-relay");
        thread.setDaemon(true);
        thread.start();
    }
}
