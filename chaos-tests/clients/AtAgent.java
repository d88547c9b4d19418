import agent.ApiClient;
import agent.ApiException;
import agent.api.SigningApi;
import agent.model.*;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;

/** Prescribes and dispenses. The trial compiles a copy for the gateway, whose calls have the marked further argument. */
final class AtAgent extends Trial {
    static void run(String name, String clinicUrl, String pharmacyUrl, String tokenFile) throws Exception {
        var clinic = connect(clinicUrl, "/clinic/" + tokenFile);
        var pharmacy = connect(pharmacyUrl, "/pharmacy/" + tokenFile);
        var doctor = setup("/clinic/holder");
        var status = clinic.status("5" /* facility */);
        check(status.getCluster().getReachable(), status);
        var session = clinic.logIn(new NewSession().holder(doctor).hours(8), "5" /* facility */);
        check(session.getNotAfter() > now(), session);
        check(session.getSigner().getCredential().equals(setup("/clinic/credential")), session);

        var good = new DocumentRequest().holder(doctor).id(name).csv(read(setup("/clinic/csv")));
        var accepted = clinic.checkDocument(new DataToCheck().csv(good.getCsv()) /* facility */);
        check(accepted.getWarnings().isEmpty(), accepted);
        var batch = new BatchRequest().documents(List.of(good, new DocumentRequest().holder(doctor).csv(new byte[0])));
        var results = clinic.signBatch(batch, "5" /* facility */).getResults();
        SigningOutcome signed = results.get(0), refused = results.get(1);
        check(signed.getCode() == null && new String(signed.getXml()).contains("rsa-sha256"), signed);
        check("csv-empty".equals(refused.getCode()) && refused.getRetry() == Retry.NO, refused);

        var prescription = new VerifyRequest().xml(stamp(signed.getXml(), name));
        var signature = pharmacy.verifyDocument(prescription, "5" /* facility */).getSignatures().get(0);
        check(signature.getChecks().getRevocation() == Check.PASSED, signature);
        check(signature.getTimestamps().getSignature() == Check.PASSED, signature);
        check(signature.getTrust().getActualInstance() instanceof TrustReportChained, signature);

        var record = new DocumentRequest().holder(setup("/pharmacy/holder")).kind(DocumentKind.DISPENSING);
        record.csv(read(setup("/pharmacy/csv"))).prescription(prescription.getXml());
        var dispensed = new VerifyRequest().xml(pharmacy.sign(record, "5" /* facility */).getXml());
        var report = pharmacy.verifyDocument(dispensed, "5" /* facility */);
        check(report.getValid() && report.getSignatures().size() == 2, report);
        record.prescription(read(setup("/directory") + "/pharmacy/revoked.xml"));
        var body = thrown(ApiException.class, () -> pharmacy.sign(record, "5" /* facility */)).getResponseBody();
        var error = ApiClient.createDefaultObjectMapper().readValue(body, ErrorBody.class);
        check(error.getCode().equals("prescription-unverified"), error);
    }

    private static SigningApi connect(String url, String tokenFile) throws Exception {
        var bearer = "Bearer " + Files.readString(Path.of(setup(tokenFile))).strip();
        var client = new ApiClient(https("/gateway/ca", null), ApiClient.createDefaultObjectMapper(), setup(url));
        return new SigningApi(client.setRequestInterceptor(request -> request.header("Authorization", bearer)));
    }

    private static byte[] stamp(byte[] xml, String name) throws Exception {
        String file = Files.write(Path.of(name + ".xml"), xml).toString(), out = name + "-stamped.xml";
        var command = List.of(setup("/warifu"), "trial-ca", "stamp", file, "--dir", setup("/timestamp_ca"), "--out", out);
        check(new ProcessBuilder(command).redirectError(ProcessBuilder.Redirect.INHERIT).start().waitFor() == 0, command);
        return read(out);
    }
}
