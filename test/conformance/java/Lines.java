import com.fasterxml.jackson.core.StreamReadConstraints;
import com.fasterxml.jackson.core.json.JsonReadFeature;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.lang.reflect.InvocationTargetException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.ExecutionException;

/**
 * The driver side of the protocol of test/support/driver.mjs: reads one JSON line with a command name and arguments, and
 * writes one line in response.
 */
final class Lines {
  static final JsonMapper json =
      JsonMapper.builder().enable(JsonReadFeature.ALLOW_JAVA_COMMENTS).build();

  interface Handler {
    JsonNode handle(String name, JsonNode args) throws Exception;
  }

  static void serve(Handler program) throws Exception {
    json.getFactory().setStreamReadConstraints(StreamReadConstraints.builder().maxStringLength(64 << 20).build());
    BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    for (String line = lines.readLine(); line != null; line = lines.readLine()) {
      output.println(json.writeValueAsString(resultOrError(program, json.readTree(line))));
    }
  }

  private static JsonNode resultOrError(Handler program, JsonNode request) {
    ObjectNode response = json.createObjectNode();
    try {
      return response.set("result", program.handle(request.get(0).asText(), request.get(1)));
    } catch (ExecutionException | InvocationTargetException failure) {
      return response.put("error", String.valueOf(failure.getCause()));
    } catch (Exception failure) {
      return response.put("error", failure.toString());
    }
  }
}
