import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java client's driver for test/support/transactions/transactors.mjs. It compiles against Kafka 3 and 4. */
public final class Transactor {
  private static final int WAIT_MS = 20_000;

  private final String addresses;
  private final JsonNode login;
  /** A consumer for each group, which never joins it. */
  private final Map<String, KafkaConsumer<String, String>> groups = new HashMap<>();
  private KafkaProducer<String, String> producer;
  private KafkaConsumer<String, String> reader;

  public static void main(String[] args) throws Exception {
    Lines.serve(new Transactor(args[0], Lines.json.readTree(args[1]))::handle);
    System.exit(0);
  }

  private Transactor(String addresses, JsonNode login) {
    this.addresses = addresses;
    this.login = login;
  }

  private JsonNode handle(String name, JsonNode args) throws Exception {
    var first = new TopicPartition(args.path("topic").asText(), 0);
    switch (name) {
      case "init" -> init(args.get("id").asText(), args.get("timeoutMs").asInt());
      case "begin" -> producer.beginTransaction();
      case "commit" -> producer.commitTransaction();
      case "abort" -> producer.abortTransaction();
      case "send" -> send(args.get("writes"));
      case "sendOffset" -> producer.sendOffsetsToTransaction(
          Map.of(first, new OffsetAndMetadata(args.get("offset").asLong())), consumerOf(args).groupMetadata());
      case "committed" -> {
        OffsetAndMetadata committed = consumerOf(args).committed(Set.of(first), Duration.ofMillis(WAIT_MS)).get(first);
        return Lines.json.valueToTree(committed == null ? -1 : committed.offset());
      }
      case "assign" -> assign(first.topic(), args.get("partitions").asInt(), args.get("isolation").asText());
      case "poll" -> {
        return poll();
      }
      default -> throw new IllegalArgumentException("unknown command " + name);
    }
    return null;
  }

  private void init(String id, int timeoutMs) {
    if (producer != null) producer.close(Duration.ZERO);
    var config = config(Map.of(
        "transactional.id", id, "transaction.timeout.ms", timeoutMs, "max.block.ms", WAIT_MS, "delivery.timeout.ms", WAIT_MS));
    producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    producer.initTransactions();
  }

  private void send(JsonNode writes) throws Exception {
    List<Future<?>> results = new ArrayList<>();
    for (JsonNode each : writes) {
      results.add(producer.send(new ProducerRecord<>(
          each.get("topic").asText(), each.get("partition").asInt(), each.get("key").textValue(), each.get("value").textValue())));
    }
    for (Future<?> result : results) result.get();
  }

  private void assign(String topic, int count, String isolation) {
    if (reader != null) reader.close();
    reader = openConsumer(Map.of("isolation.level", isolation, "auto.offset.reset", "earliest"));
    reader.assign(IntStream.range(0, count).mapToObj(partition -> new TopicPartition(topic, partition)).toList());
  }

  private JsonNode poll() {
    ArrayNode records = Lines.json.createArrayNode();
    for (var record : reader.poll(Duration.ofMillis(10))) {
      records.addObject().put("partition", record.partition()).put("offset", record.offset()).put("value", record.value());
    }
    return records;
  }

  private KafkaConsumer<String, String> consumerOf(JsonNode args) {
    return groups.computeIfAbsent(
        args.get("group").asText(), group -> openConsumer(Map.of("group.id", group, "enable.auto.commit", false)));
  }

  private KafkaConsumer<String, String> openConsumer(Map<String, Object> more) {
    return new KafkaConsumer<>(config(more), new StringDeserializer(), new StringDeserializer());
  }

  /** Requests time out early, so that the client resends what may have been stored. */
  private Map<String, Object> config(Map<String, Object> more) {
    Map<String, Object> config = new HashMap<>(more);
    config.putAll(Map.of("bootstrap.servers", addresses, "request.timeout.ms", 4000, "reconnect.backoff.max.ms", 500));
    login.fieldNames().forEachRemaining(name -> config.put(name, login.get(name).asText()));
    return config;
  }
}
