import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.ByteArrayInputStream;
import java.io.File;
import java.net.http.HttpClient;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.util.Base64;
import java.util.concurrent.Callable;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/** The base of each step. A parameter that begins with a slash points into the setup.json that vendor.py writes. */
abstract class Trial {
    static final char[] PASSWORD = "trial".toCharArray();
    static final long HOUR = 3_600_000;

    static String setup(String pointer) throws Exception {
        return new ObjectMapper().readTree(new File("setup.json")).requiredAt(pointer).asText();
    }

    static byte[] read(String file) throws Exception {
        return Files.readAllBytes(Path.of(file));
    }

    static String encode(byte[] data) {
        return Base64.getEncoder().encodeToString(data);
    }

    static long now() {
        return System.currentTimeMillis() / 1000 * 1000;
    }

    static KeyStore keys(String name) throws Exception {
        return KeyStore.getInstance(new File(name + ".p12"), PASSWORD);
    }

    /** Returns a client that trusts the CA, and presents the certificate in `identity` unless that is null. */
    static HttpClient.Builder https(String ca, KeyStore identity) throws Exception {
        var anchors = KeyStore.getInstance("PKCS12");
        anchors.load(null, null);
        var pem = new ByteArrayInputStream(read(setup(ca)));
        anchors.setCertificateEntry("ca", CertificateFactory.getInstance("X.509").generateCertificate(pem));
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(anchors);
        var keys = KeyManagerFactory.getInstance("PKIX");
        keys.init(identity, PASSWORD);
        var tls = SSLContext.getInstance("TLS");
        tls.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return HttpClient.newBuilder().sslContext(tls);
    }

    static void check(boolean holds, Object got) {
        if (!holds) throw new AssertionError(got);
    }

    static <E extends Exception> E thrown(Class<E> type, Callable<?> call) throws Exception {
        try {
            throw new AssertionError(call.call());
        } catch (Exception error) {
            if (!type.isInstance(error)) throw error;
            return type.cast(error);
        }
    }
}
