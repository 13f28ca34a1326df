import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.ArrayNode;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Future;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.clients.producer.RecordMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Sends jobs to a share group, fails them as instructed, and reads the dead letters. A group has the name of its topic. Each job
 * has a header `outcomes` that lists what happens at each delivery: an AcknowledgeType, EXPIRE or CLOSE.
 */
public final class DeadLetters {
  private static final Duration pollTime = Duration.ofMillis(100);
  private static final int pollsMax = 1000;

  private final String address;
  private final Admin admin;

  public static void main(String[] args) throws Exception {
    Lines.serve(new DeadLetters(args[0])::handle);
    System.exit(0);
  }

  private DeadLetters(String address) {
    this.address = address;
    admin = Admin.create(config(Map.of()));
  }

  private Map<String, Object> config(Map<String, String> more) {
    Map<String, Object> config = new HashMap<>(more);
    config.put("bootstrap.servers", address);
    return config;
  }

  private static Map<String, String> textsOf(JsonNode object) {
    Map<String, String> texts = new HashMap<>();
    for (var each : object.properties()) texts.put(each.getKey(), each.getValue().asText());
    return texts;
  }

  private JsonNode handle(String command, JsonNode args) throws Exception {
    String name = args.get("name").asText();
    switch (command) {
      case "createTopic" -> {
        var topic = new NewTopic(name, args.path("partitions").asInt(1), (short) 1).configs(textsOf(args.path("configs")));
        admin.createTopics(List.of(topic)).all().get();
      }
      case "alterGroup" -> alterGroup(name, textsOf(args.get("configs")));
      case "send" -> send(name, args);
      case "work" -> work(name, args.get("deliveriesCount").asInt());
      case "lag" -> {
        return Lines.json.getNodeFactory().numberNode(lag(name));
      }
      case "read" -> {
        return read(name);
      }
      default -> throw new IllegalArgumentException("unknown command " + command);
    }
    return null;
  }

  private long lag(String group) throws Exception {
    var offsets = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).partitionsToOffsetInfo(group);
    return offsets.get().values().stream().mapToLong(each -> each.lag().orElse(1L)).sum();
  }

  private static void await(Callable<Boolean> condition) throws Exception {
    for (int polls = 0; !condition.call(); polls++) {
      if (polls == pollsMax) throw new IllegalStateException("the broker did not apply the change");
      Thread.sleep(pollTime.toMillis());
    }
  }

  private void alterGroup(String name, Map<String, String> configs) throws Exception {
    var group = new ConfigResource(ConfigResource.Type.GROUP, name);
    var entries = configs.entrySet().stream().map(each -> new ConfigEntry(each.getKey(), each.getValue())).toList();
    var changes = entries.stream().map(each -> new AlterConfigOp(each, AlterConfigOp.OpType.SET)).toList();
    admin.incrementalAlterConfigs(Map.of(group, changes)).all().get();
    await(() -> {
      var described = admin.describeConfigs(List.of(group)).all().get().get(group);
      return entries.stream().allMatch(each -> each.value().equals(described.get(each.name()).value()));
    });
  }

  /** Sends one batch per partition, as far as the jobs fit. If the producer has a transactional id, it aborts its transaction. */
  private void send(String topic, JsonNode args) throws Exception {
    var config = config(textsOf(args.path("producer")));
    config.put("linger.ms", 10_000);
    boolean isTransactional = config.containsKey("transactional.id");
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      if (isTransactional) {
        producer.initTransactions();
        producer.beginTransaction();
      }
      List<Future<RecordMetadata>> sent = new ArrayList<>();
      for (JsonNode job : args.get("jobs")) {
        var record = new ProducerRecord<>(topic, job.path("partition").asInt(0), args.get("timestamp").asLong(),
            job.get("key").textValue(), job.get("value").textValue());
        record.headers().add("outcomes", job.get("outcomes").asText().getBytes(StandardCharsets.UTF_8));
        sent.add(producer.send(record));
      }
      producer.flush();
      for (var each : sent) each.get();
      if (isTransactional) producer.abortTransaction();
    }
    if (!isTransactional) return;
    // Kafka confirms an abort before it has written the markers, whose offsets later records could take.
    String id = (String) config.get("transactional.id");
    await(() -> admin.describeTransactions(List.of(id)).description(id).get().state() == TransactionState.COMPLETE_ABORT);
  }

  private KafkaShareConsumer<String, String> join(String group) {
    var config = config(Map.of("group.id", group, "share.acknowledgement.mode", "explicit"));
    var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    consumer.subscribe(List.of(group));
    return consumer;
  }

  /** A consumer that lets a lock expire stays open until the program ends, because closing it would release the record. */
  private void work(String group, int deliveriesCount) throws Exception {
    boolean hasAbandonedConsumer = false;
    var consumer = join(group);
    for (int polls = 0; deliveriesCount > 0; polls++) {
      // An abandoned consumer may still have a fetch in flight. If that takes the next delivery, its lock expires too.
      if (hasAbandonedConsumer && polls % 100 == 0 && lag(group) == 0) break;
      if (polls == pollsMax) throw new IllegalStateException(deliveriesCount + " deliveries did not arrive");
      String abandonment = null;
      for (var record : consumer.poll(pollTime)) {
        deliveriesCount--;
        String[] outcomes = new String(record.headers().lastHeader("outcomes").value(), StandardCharsets.UTF_8).split(" ");
        String outcome = outcomes[record.deliveryCount().orElseThrow() - 1];
        if (outcome.equals("EXPIRE") || outcome.equals("CLOSE")) abandonment = outcome;
        else consumer.acknowledge(record, AcknowledgeType.valueOf(outcome));
      }
      for (var failure : consumer.commitSync().values()) if (failure.isPresent()) throw failure.get();
      if (abandonment == null) continue;
      if (abandonment.equals("CLOSE")) consumer.close();
      else hasAbandonedConsumer = true;
      consumer = join(group);
    }
    consumer.close();
  }

  private JsonNode read(String topic) {
    ArrayNode records = Lines.json.createArrayNode();
    var config = config(Map.of("auto.offset.reset", "earliest", "allow.auto.create.topics", "false", "fetch.max.wait.ms", "10"));
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      var partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
      consumer.assign(partitions);
      var ends = consumer.endOffsets(partitions);
      while (partitions.stream().anyMatch(each -> consumer.position(each) < ends.get(each))) {
        for (var record : consumer.poll(pollTime)) {
          var letter = records.addObject().put("partition", record.partition()).put("key", record.key()).put("value", record.value())
              .put("timestamp", record.timestamp()).put("timestampType", record.timestampType().name);
          var headers = letter.putArray("headers");
          for (var each : record.headers()) headers.add(each.key() + "=" + new String(each.value(), StandardCharsets.UTF_8));
        }
      }
    }
    return records;
  }
}
