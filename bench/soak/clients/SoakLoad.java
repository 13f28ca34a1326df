import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.AuthenticationException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * The soak test's load from Kafka's Java client. It takes the plan from kafka.ts and prints the lines of checks/history.ts.
 * A line on stdin stops the writers, and the end of stdin ends the process.
 */
public final class SoakLoad {
  private static final Duration POLL = Duration.ofMillis(500);
  private static JsonNode plan;
  private static volatile boolean isWriting = true;

  private interface Task {
    void run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    plan = new JsonMapper().readTree(args[0]);
    for (JsonNode writer : plan.get("writers")) start(new Writer(writer)::run);
    start(() -> read("java-uncommitted", "read_uncommitted", "events"));
    start(() -> read("java-committed", "read_committed", "events", "transfers"));
    for (int slot : List.of(1, 2)) start(new Member(slot)::run);
    while (System.in.read() >= 0) isWriting = false;
    System.exit(0);
  }

  private static void start(Task task) {
    new Thread(() -> {
      try {
        task.run();
      } catch (Throwable error) {
        error.printStackTrace();
        print("violation a thread of the Java client failed: " + error);
      }
    }).start();
  }

  private static void print(String line) {
    System.out.println(line.replace('\n', ' '));
  }

  private static int number(String name) {
    return plan.get(name).asInt();
  }

  private static long now() {
    return System.nanoTime() / 1_000_000;
  }

  private static Map<String, Object> configOf(String user, Map<String, Object> settings) {
    Map<String, Object> config = new HashMap<>(settings);
    config.put("bootstrap.servers", plan.get("address").asText());
    config.put("security.protocol", "SASL_SSL");
    config.put("ssl.truststore.type", "PEM");
    config.put("ssl.truststore.location", plan.get("caFile").asText());
    config.put("sasl.mechanism", "SCRAM-SHA-256");
    config.put("sasl.jaas.config", "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"%s\" password=\"%s\";"
        .formatted(user, plan.get("password").asText()));
    return config;
  }

  private static KafkaConsumer<String, String> consumer(Map<String, Object> settings) {
    return new KafkaConsumer<>(configOf("reader", settings), new StringDeserializer(), new StringDeserializer());
  }

  private static ConsumerRecords<String, String> poll(String name, KafkaConsumer<String, String> consumer) {
    var records = consumer.poll(POLL);
    var lines = new StringBuilder();
    for (var each : records) lines.append("read " + name + " " + each.partition() + " " + each.offset() + " " + each.key() + "\n");
    System.out.print(lines);
    return records;
  }

  /** Without a reset policy, a truncation or an offset out of range ends the thread, as a corrupt batch does. */
  private static void read(String name, String isolation, String... kinds) throws InterruptedException {
    List<TopicPartition> partitions = new ArrayList<>();
    for (String kind : kinds) {
      JsonNode topic = plan.get("topics").get(kind);
      for (int at = 0; at < topic.get("partitionsCount").asInt(); at++) partitions.add(new TopicPartition(topic.get("name").asText(), at));
    }
    var consumer = consumer(Map.of("isolation.level", isolation, "auto.offset.reset", "none"));
    consumer.assign(partitions);
    for (var partition : partitions) consumer.seek(partition, 0);
    while (true) {
      try {
        poll(name, consumer);
      } catch (RetriableException | AuthenticationException error) {
        print("note " + name + ": " + error);
        Thread.sleep(number("roundMs"));
      }
    }
  }

  /** Joins the group again and again, with the classic protocol. */
  private static final class Member implements ConsumerRebalanceListener {
    private final Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();
    private final String name;
    private final int stayMs;

    Member(int slot) {
      name = "java-group:" + slot;
      stayMs = slot * number("churnMs");
    }

    void run() throws InterruptedException {
      while (true) {
        try (var consumer = consumer(Map.of("group.id", "soak-java", "enable.auto.commit", false, "auto.offset.reset", "earliest"))) {
          consumer.subscribe(List.of(plan.at("/topics/events/name").asText()), this);
          while (consumer.assignment().isEmpty()) readAndCommit(consumer);
          for (long end = now() + stayMs; now() < end; ) readAndCommit(consumer);
          print("did java-group members replaced");
        } catch (KafkaException error) {
          print("note " + name + ": " + error);
        }
        uncommitted.clear();
        Thread.sleep(number("roundMs"));
      }
    }

    private void readAndCommit(KafkaConsumer<String, String> consumer) {
      for (long end = now() + number("roundMs"); now() < end; ) uncommitted.putAll(poll(name, consumer).nextOffsets());
      if (uncommitted.isEmpty()) return;
      consumer.commitSync(uncommitted);
      uncommitted.forEach((at, next) -> print("committed " + name + " " + at.partition() + " " + next.offset()));
      uncommitted.clear();
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> added) {
      for (var each : added) print("assigned " + name + " " + each.partition());
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> removed) {
      uncommitted.keySet().removeAll(removed);
    }
  }

  /** See Writer in plan.ts. */
  private static final class Writer {
    private final JsonNode writer;
    private final String name;
    private final String value = " ".repeat(number("recordSize"));
    private KafkaProducer<String, String> producer;

    Writer(JsonNode writer) {
      this.writer = writer;
      name = writer.get("name").asText();
    }

    void run() throws InterruptedException {
      for (int round = 0; isWriting; round++) {
        long end = now() + number("roundMs");
        print("round " + name + " " + (writer.get("isTransactional").asBoolean() ? transact(round) : write(round)));
        Thread.sleep(Math.max(0, end - now()));
      }
      print("finished " + name);
    }

    private void open(Map<String, Object> settings) {
      producer = new KafkaProducer<>(configOf("writer", settings), new StringSerializer(), new StringSerializer());
    }

    private String write(int round) throws InterruptedException {
      if (producer == null) open(Map.of("delivery.timeout.ms", number("patienceMs"), "max.block.ms", number("patienceMs")));
      var uncertain = new StringBuilder();
      for (var sent : send(round).entrySet()) {
        try {
          sent.getValue().get();
        } catch (ExecutionException error) {
          if (uncertain.isEmpty()) print("note " + name + ": " + error);
          uncertain.append(" " + sent.getKey());
        }
      }
      return "acknowledged" + uncertain;
    }

    /** After any error, a new producer fences the old one and settles its transaction. */
    private String transact(int round) throws InterruptedException {
      boolean isCommitting = false;
      try {
        if (producer == null) {
          open(Map.of("transactional.id", "soak-" + name));
          producer.initTransactions();
        }
        producer.beginTransaction();
        for (var sent : send(round).values()) sent.get();
        isCommitting = round % number("abortPeriod") != 1;
        if (isCommitting) producer.commitTransaction();
        else producer.abortTransaction();
        return isCommitting ? "acknowledged" : "aborted";
      } catch (KafkaException | ExecutionException | IllegalStateException error) {
        print("note " + name + ": " + error);
        if (producer != null) producer.close(Duration.ZERO);
        producer = null;
        return isCommitting ? "unknown" : "aborted";
      }
    }

    /** Returns the results by PARTITION/SEQUENCE. */
    private Map<String, Future<?>> send(int round) {
      int stride = writer.get("stride").asInt();
      long burst = writer.get("burst").asLong();
      long first = round / stride * burst;
      Map<String, Future<?>> results = new HashMap<>();
      for (int partition = round % stride; partition < writer.get("partitionsCount").asInt(); partition += stride) {
        for (long sequence = first; sequence < first + burst; sequence++) {
          var record = new ProducerRecord<>(writer.get("topic").asText(), partition, name + " " + sequence, value);
          results.put(partition + "/" + sequence, producer.send(record));
        }
      }
      return results;
    }
  }
}
