import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.ObjectMapper;
import coordinator.ApiClient;
import coordinator.ApiException;
import coordinator.api.*;
import coordinator.model.*;
import java.security.KeyFactory;
import java.security.KeyPair;
import java.security.KeyPairGenerator;
import java.security.MessageDigest;
import java.security.PrivateKey;
import java.security.SecureRandom;
import java.security.Signature;
import java.security.spec.EdECPrivateKeySpec;
import java.security.spec.NamedParameterSpec;
import java.util.HexFormat;
import java.util.List;

/** Logs in, signs and logs out as coordinator/api/README.md describes. */
final class AtCoordinator extends Trial {
    private static final ObjectMapper JSON = ApiClient.createDefaultObjectMapper();
    private static final HexFormat HEX = HexFormat.of();

    static void run() throws Exception {
        var status = new StatusApi(connect("operations")).status();
        check(status.getCluster().equals(setup("/cluster")), status);
        var registry = new RegistryApi(connect("operations"));
        var credential = registry.credential(setup("/clinic/credential")).getCredential();
        check(credential.getState() == CredentialState.ACTIVE, credential);
        var error = thrown(ApiException.class, () -> registry.credential("0".repeat(32))).getResponseBody();
        check(JSON.readValue(error, Problem.class).getStatus() == 404, error);

        var clinic = new PlatformApi(connect("clinic"));
        var key = KeyPairGenerator.getInstance("Ed25519").generateKeyPair();
        var session = logIn(clinic, key);
        var good = document(session, key, 1, setup("/unsigned/element"));
        var batch = new SignBody().documents(List.of(good, document(session, key, 2, "another element")));
        var results = clinic.sign(batch).getResults();
        check(results.get(0).getSignResultSigned().getXml().contains("rsa-sha256"), results);
        check(results.get(1).getSignResultFailed().getProblem().getFault() == Fault.REQUEST, results);
        var closing = new SessionClosing().session(session).signature(sign(key.getPrivate(), "close", session));
        clinic.closeSession(session, closing);
    }

    private static String logIn(PlatformApi clinic, KeyPair key) throws Exception {
        var card = keys("card");
        var certificate = encode(card.getCertificate("card").getEncoded());
        var terminal = JSON.readTree(read(setup("/clinic/terminal_key")));
        var seed = new EdECPrivateKeySpec(NamedParameterSpec.ED25519, terminal.at("/key/secret").binaryValue());
        var spki = key.getPublic().getEncoded();
        var statement = new Statement()
                .cluster(setup("/cluster"))
                .credential(clinic.credentialByCard(new CardShown().cardCertificate(certificate)).getCredential())
                .sessionKey("ed25519:" + HEX.formatHex(spki, spki.length - 32, spki.length))
                .facility(setup("/clinic/facility"))
                .terminal(terminal.get("terminal").asText())
                .purpose(Purpose.E_PRESCRIPTION)
                .notBefore(now())
                .notAfter(now() + HOUR)
                .maxSignatures(2L)
                .nonce(HEX.formatHex(SecureRandom.getSeed(32)));
        var opening = new SessionOpening()
                .statement(statement)
                .cardCertificate(certificate)
                .intermediates(List.of())
                .cardSignature(sign((PrivateKey) card.getKey("card", PASSWORD), "session", statement))
                .terminalSignature(sign(KeyFactory.getInstance("Ed25519").generatePrivate(seed), "terminal", statement))
                .possession(sign(key.getPrivate(), "possession", statement));
        var session = clinic.openSession(opening).getSession();
        var stored = clinic.readSession(session).getSession();
        check(stored.getStatement().equals(statement), stored);
        return session;
    }

    private static SignDocument document(String session, KeyPair key, long seq, String element) throws Exception {
        var request = new Request()
                .session(session)
                .seq(seq)
                .kind(DocumentKind.PRESCRIPTION)
                .documentId("java-" + seq)
                .digest(HEX.formatHex(MessageDigest.getInstance("SHA-256").digest(element.getBytes(UTF_8))))
                .signingTime(now());
        var signed = new SignedRequest().request(request).signature(sign(key.getPrivate(), "request", request));
        return new SignDocument().xml(setup("/unsigned/xml")).request(signed);
    }

    private static String sign(PrivateKey key, String tag, Object value) throws Exception {
        var signer = Signature.getInstance(key.getAlgorithm().equals("RSA") ? "SHA256withRSA" : "Ed25519");
        signer.initSign(key);
        signer.update(("warifu-" + tag + "-v1\n" + JSON.writeValueAsString(value)).getBytes(UTF_8));
        return encode(signer.sign());
    }

    private static ApiClient connect(String client) throws Exception {
        return new ApiClient(https("/coordinator/ca", keys(client)), JSON, setup("/coordinator/url"));
    }
}
