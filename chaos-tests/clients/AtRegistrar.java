import com.fasterxml.jackson.databind.ObjectMapper;
import registrar.ApiClient;
import registrar.ApiException;
import registrar.api.*;
import registrar.model.*;

/** Hands in an application as a portal, and reads it as a desk. */
final class AtRegistrar extends Trial {
    private static final ObjectMapper JSON = ApiClient.createDefaultObjectMapper();

    static void run() throws Exception {
        var portal = new PortalApi(connect("clinic"));
        var standing = portal.submit(new Submission().cms(encode(read("application.cms"))));
        check(standing.getStage() == Stage.REVIEW && Math.abs(standing.getReceivedAt() - now()) < HOUR, standing);
        var dossier = new DeskApi(connect("ca-desk")).dossier(standing.getId());
        check(dossier.getTask().getActualInstance() == TaskAsString.NEW, dossier);
        var malformed = new Submission().cms(encode("not CMS".getBytes()));
        var error = thrown(ApiException.class, () -> portal.submit(malformed)).getResponseBody();
        check(JSON.readValue(error, ProblemBody.class).getRefusal().getReason() == Reason.CMS_MALFORMED, error);
    }

    private static ApiClient connect(String client) throws Exception {
        return new ApiClient(https("/registrar/ca", keys(client)), JSON, setup("/registrar/url"));
    }
}
