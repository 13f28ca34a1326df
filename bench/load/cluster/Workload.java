import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.json.JsonMapper;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The workload program for Kafka's Java client. See workload.ts. */
public final class Workload {
  private static final int UNACKED_MAX = 10_000;
  private static final int TICK_MS = 5;
  private static final int PRINT_INTERVAL_MS = 50;
  private static final int MEMBERSHIP_MS = 41_000;
  private static final Duration POLL = Duration.ofMillis(200);
  private static final Duration COMMIT_TIMEOUT = Duration.ofSeconds(10);

  private final JsonNode workload;
  private final String name;
  private final List<TopicPartition> partitions = new ArrayList<>();
  private final StringBuilder output = new StringBuilder();
  private volatile boolean isProducing = true;

  private interface Task {
    void run() throws Exception;
  }

  public static void main(String[] args) throws Exception {
    new Workload(new JsonMapper().readTree(args[0])).run();
  }

  private Workload(JsonNode workload) {
    this.workload = workload;
    name = workload.get("name").asText();
    for (JsonNode each : workload.get("partitions")) {
      partitions.add(new TopicPartition(each.get("topic").asText(), each.get("partition").asInt()));
    }
  }

  private void run() throws Exception {
    start(this::followInput);
    start(this::produce);
    if (workload.get("consumes").asBoolean()) start(this::consume);
    if (workload.has("group")) start(this::consumeInGroup);
    for (long deadline = now() + workload.get("secondsMax").asLong() * 1000; now() < deadline; ) {
      Thread.sleep(PRINT_INTERVAL_MS);
      System.out.print(takeOutput());
      System.out.flush();
    }
    System.exit(1);
  }

  private void start(Task task) {
    new Thread(() -> {
      try {
        task.run();
      } catch (Exception error) {
        error.printStackTrace();
        print("error " + name + " " + error);
      }
    }).start();
  }

  private void followInput() throws Exception {
    while (System.in.read() >= 0) isProducing = false;
    System.exit(0);
  }

  private void produce() throws Exception {
    var config = config("producerConfig", Map.of("acks", "all", "enable.idempotence", "true"));
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    var settled = new AtomicLong();
    JsonNode sizes = workload.get("sizes");
    long start = now();
    for (int sequence = 0; isProducing; Thread.sleep(TICK_MS)) {
      long due = Math.min((now() - start) * workload.get("rate").asLong() / 1000, settled.get() + UNACKED_MAX);
      for (; sequence < due; sequence++) {
        TopicPartition target = partitions.get(sequence % partitions.size());
        String value = name + ":" + sequence;
        String padded = value + " ".repeat(sizes.get(sequence % sizes.size()).asInt() - value.length());
        long sent = now();
        producer.send(new ProducerRecord<>(target.topic(), target.partition(), null, padded), (result, error) -> {
          if (error != null) print("fail " + name + " " + value + " to " + target + ": " + error);
          else print("ack " + name + " " + target + " " + result.offset() + " " + value + " " + sent + " " + now());
          settled.incrementAndGet();
        });
      }
    }
    producer.flush();
    print("flushed " + name);
  }

  private void consume() {
    var consumer = openConsumer(Map.of());
    consumer.assign(partitions);
    while (true) for (var record : consumer.poll(POLL)) read(name, record);
  }

  private void consumeInGroup() {
    while (true) {
      try (var consumer = openConsumer(Map.of("group.id", workload.get("group").asText()))) {
        new Member(consumer).run();
      }
    }
  }

  /** One membership of the group, from joining to leaving. */
  private final class Member implements ConsumerRebalanceListener {
    private final String member = name + "-member";
    private final KafkaConsumer<String, String> consumer;
    private final Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();

    Member(KafkaConsumer<String, String> consumer) {
      this.consumer = consumer;
    }

    void run() {
      consumer.subscribe(partitions.stream().map(TopicPartition::topic).distinct().toList(), this);
      for (long end = now() + MEMBERSHIP_MS, nextCommit = 0; now() < end; ) {
        for (var record : consumer.poll(POLL)) {
          uncommitted.put(read(member, record), new OffsetAndMetadata(record.offset() + 1, record.leaderEpoch(), ""));
        }
        if (uncommitted.isEmpty() || now() < nextCommit) continue;
        commit();
        nextCommit = now() + POLL.toMillis();
      }
    }

    private void commit() {
      long sent = now();
      long acked = -1;
      try {
        consumer.commitSync(uncommitted, COMMIT_TIMEOUT);
        acked = now();
      } catch (CommitFailedException | RebalanceInProgressException | RetriableException error) {
        System.err.println(member + ": " + error);
      }
      for (var each : uncommitted.entrySet()) {
        print("commit " + member + " " + each.getKey() + " " + each.getValue().offset() + " " + sent + " " + acked);
      }
      if (acked >= 0) uncommitted.clear();
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> assigned) {
      for (TopicPartition each : assigned) print("assign " + member + " " + each + " " + now());
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> revoked) {
      uncommitted.clear();
    }
  }

  private KafkaConsumer<String, String> openConsumer(Map<String, String> more) {
    var config = config("consumerConfig", Map.of("enable.auto.commit", "false", "auto.offset.reset", "earliest"));
    config.putAll(more);
    return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
  }

  private TopicPartition read(String client, ConsumerRecord<String, String> record) {
    var partition = new TopicPartition(record.topic(), record.partition());
    print("read " + client + " " + partition + " " + record.offset() + " " + record.value().stripTrailing());
    return partition;
  }

  private Map<String, Object> config(String field, Map<String, String> fixed) {
    List<String> addresses = new ArrayList<>();
    workload.get("addresses").forEach(address -> addresses.add(address.asText()));
    Map<String, Object> config = new HashMap<>(fixed);
    config.put("bootstrap.servers", addresses);
    for (String settings : List.of("login", field)) {
      workload.path(settings).properties().forEach(each -> config.put(each.getKey(), each.getValue().asText()));
    }
    return config;
  }

  private synchronized void print(String line) {
    output.append(line.replace('\n', ' ')).append('\n');
  }

  private synchronized String takeOutput() {
    String text = output.toString();
    output.setLength(0);
    return text;
  }

  private static long now() {
    return System.nanoTime() / 1_000_000;
  }
}
