import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.SigningApi;
import org.openapitools.client.model.*;

/**
 * Signs and verifies a prescription with the client of OpenAPI Generator's `java`.
 * Usage: java Prescribe URL TOKEN_FILE HOLDER CSV_FILE. SSL_CERT_FILE names a gateway's private CA.
 * A gateway's calls have a further argument where "facility" is marked. It may be null.
 */
public final class Prescribe {
    private static final String VERSION = "5";

    public static void main(String[] args) throws Exception {
        String url = args[0], tokenFile = args[1], holder = args[2], csvFile = args[3];
        // A login waits for the holder's PIN, which takes longer than the default of 10 s.
        var client = new ApiClient().setBasePath(url).setReadTimeout(180_000);
        client.setBearerToken(Files.readString(Path.of(tokenFile)).strip());
        var ca = System.getenv("SSL_CERT_FILE");
        if (ca != null) client.setSslCaCert(Files.newInputStream(Path.of(ca)));
        var api = new SigningApi(client);
        var csv = Files.readAllBytes(Path.of(csvFile));

        var status = api.status(VERSION /* facility */);
        expect(status.getCluster().getReachable(), status);

        var session = api.logIn(new NewSession().holder(holder).hours(8), VERSION /* facility */);
        expect(session.getRemaining() > 0, session);

        var accepted = api.checkDocument(new DataToCheck().csv(csv) /* facility */);
        expect(accepted.getWarnings().isEmpty(), accepted);

        var signed = api.sign(new DocumentRequest().holder(holder).id("java-1").csv(csv), VERSION /* facility */);
        var report = api.verifyDocument(new VerifyRequest().xml(signed.getXml()), VERSION /* facility */);
        expect(report.getVerdict() == Verdict.VALID, report);

        // A batch succeeds even if a document is refused. Such a result has a code.
        var good = new DocumentRequest().holder(holder).id("java-2").csv(csv);
        var empty = new DocumentRequest().holder(holder).csv(new byte[0]);
        var batch = new BatchRequest().documents(List.of(good, empty));
        var results = api.signBatch(batch, VERSION /* facility */).getResults();
        expect(results.get(0).getCode() == null && results.get(0).getXml() != null, results);
        expect("csv-empty".equals(results.get(1).getCode()), results);

        try {
            expect(false, api.sign(empty, VERSION /* facility */));
        } catch (ApiException thrown) {
            var error = ErrorBody.fromJson(thrown.getResponseBody());
            expect(error.getCode().equals("csv-empty") && error.getRetry() == Retry.NO, error);
        }
    }

    private static void expect(boolean holds, Object got) {
        if (!holds) throw new IllegalStateException("unexpected: " + got);
    }
}
