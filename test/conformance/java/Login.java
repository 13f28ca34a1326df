import com.fasterxml.jackson.databind.JsonNode;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.UserScramCredentialAlteration;
import org.apache.kafka.clients.admin.UserScramCredentialDeletion;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** The driver of Kafka's Java clients for test/conformance/login-suite.ts. Its argument is the broker address. */
public final class Login {
  private static final String modules = "org.apache.kafka.common.security.";
  private static String address;
  private static Map<String, Object> settings;
  private static KafkaProducer<String, String> producer;

  public static void main(String[] args) throws Exception {
    address = args[0];
    Lines.serve((name, command) -> Lines.json.valueToTree(handle(name, command)));
    System.exit(0);
  }

  private static Object handle(String name, JsonNode args) throws Exception {
    switch (name) {
      case "open":
        settings = settingsOf(args);
        producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
        return true;
      case "send":
        return producer.send(new ProducerRecord<>(args.path("topic").asText(), "value")).get().offset();
      case "close":
        producer.close();
        return true;
      default:
        try (Admin admin = Admin.create(settings)) {
          return manageUser(admin, name, args);
        }
    }
  }

  private static Object manageUser(Admin admin, String command, JsonNode args) throws Exception {
    String user = args.path("name").asText();
    if (command.equals("describeUser")) {
      return admin.describeUserScramCredentials(List.of(user)).description(user).get().credentialInfos().stream()
          .map(info -> info.mechanism().mechanismName() + " " + info.iterations())
          .toList();
    }
    ScramMechanism mechanism = ScramMechanism.fromMechanismName(args.path("mechanism").asText());
    UserScramCredentialAlteration change = command.equals("deleteUser")
        ? new UserScramCredentialDeletion(user, mechanism)
        : new UserScramCredentialUpsertion(user, new ScramCredentialInfo(mechanism, 8192), args.path("secret").asText());
    admin.alterUserScramCredentials(List.of(change)).all().get();
    return true;
  }

  private static Map<String, Object> settingsOf(JsonNode args) {
    String mechanism = args.path("mechanism").asText();
    String name = args.path("name").asText();
    Map<String, Object> result =
        new HashMap<>(Map.of("bootstrap.servers", address, "security.protocol", args.path("protocol").asText()));
    if (args.has("ca")) {
      result.putAll(Map.of("ssl.truststore.type", "PEM", "ssl.truststore.location", args.path("ca").asText()));
    }
    if (args.has("identity")) {
      result.putAll(Map.of("ssl.keystore.type", "PEM", "ssl.keystore.location", args.path("identity").asText()));
      return result;
    }
    result.put("sasl.mechanism", mechanism);
    if (mechanism.equals("OAUTHBEARER")) {
      String url = args.path("tokenUrl").asText();
      System.setProperty("org.apache.kafka.sasl.oauthbearer.allowed.urls", url);
      result.put("sasl.oauthbearer.token.endpoint.url", url);
      result.put("sasl.login.callback.handler.class", modules + "oauthbearer.OAuthBearerLoginCallbackHandler");
      String options = " required clientId=\"%s\" clientSecret=\"any\";".formatted(name);
      result.put("sasl.jaas.config", modules + "oauthbearer.OAuthBearerLoginModule" + options);
    } else {
      String module = mechanism.equals("PLAIN") ? "plain.PlainLoginModule" : "scram.ScramLoginModule";
      String options = " required username=\"%s\" password=\"%s\";".formatted(name, args.path("secret").asText());
      result.put("sasl.jaas.config", modules + module + options);
    }
    return result;
  }
}
