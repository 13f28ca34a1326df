import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Drives one of Kafka's share consumers. Records are identified by their values. */
public final class ShareConsumer {
  private final String addresses;
  private final Map<String, ConsumerRecord<String, String>> polled = new HashMap<>();
  private KafkaShareConsumer<String, String> consumer;

  public static void main(String[] args) throws Exception {
    Lines.serve(new ShareConsumer(args[0])::handle);
    System.exit(0);
  }

  private ShareConsumer(String addresses) {
    this.addresses = addresses;
  }

  private JsonNode handle(String name, JsonNode args) {
    switch (name) {
      case "open" -> open(args);
      case "poll" -> {
        return poll();
      }
      case "acknowledge" -> {
        for (var each : args.properties()) {
          consumer.acknowledge(polled.get(each.getKey()), AcknowledgeType.valueOf(each.getValue().asText()));
        }
        return commit();
      }
      case "close" -> consumer.close();
      default -> throw new IllegalArgumentException("unknown command " + name);
    }
    return null;
  }

  private void open(JsonNode args) {
    Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", addresses, "group.id", args.get("group").asText()));
    for (var each : args.path("config").properties()) config.put(each.getKey(), each.getValue().asText());
    consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(args.get("topic").asText()));
  }

  private JsonNode poll() {
    ArrayNode records = Lines.json.createArrayNode();
    polled.clear();
    for (var record : consumer.poll(Duration.ofMillis(200))) {
      polled.put(record.value(), record);
      records.addObject().put("value", record.value()).put("partition", record.partition())
          .put("deliveryCount", record.deliveryCount().orElseThrow());
    }
    return records;
  }

  /** Returns the name of each partition's exception, or "ok". */
  private JsonNode commit() {
    var outcomes = Lines.json.createObjectNode();
    consumer.commitSync(Duration.ofSeconds(20)).forEach((partition, failure) -> outcomes.put(
        String.valueOf(partition.partition()), failure.map(each -> each.getClass().getSimpleName()).orElse("ok")));
    return outcomes;
  }
}
