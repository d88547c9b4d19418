import com.fasterxml.jackson.databind.JsonNode;
import coordinator.ApiClient;
import java.nio.file.Files;
import java.nio.file.Path;

/** The coordinator's sample bodies have every field and variant. Each must come back from its class unchanged. */
final class SampleBodies extends Trial {
    static void run() throws Exception {
        var json = ApiClient.createDefaultObjectMapper();
        for (var line : Files.readAllLines(Path.of(setup("/bodies")))) {
            var sample = line.replace("CardDetails", "CardAnswer").split(" ", 2);
            var back = json.writeValueAsString(json.readValue(sample[1], Class.forName("coordinator.model." + sample[0])));
            check(withoutNulls(json.readTree(back)).equals(withoutNulls(json.readTree(sample[1]))), line + "\n" + back);
        }
    }

    /** A generated class does not tell a null from an absent field. */
    private static JsonNode withoutNulls(JsonNode node) {
        for (var children = node.elements(); children.hasNext(); ) {
            if (withoutNulls(children.next()).isNull() && node.isObject()) children.remove();
        }
        return node;
    }
}
