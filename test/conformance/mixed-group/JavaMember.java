import java.time.Duration;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A member of the group "mixed" that commits automatically and prints one JSON line per event. Its argument is the brokers. */
public final class JavaMember implements ConsumerRebalanceListener {
  public static void main(String[] args) {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", args[0],
        "group.id", "mixed",
        "group.protocol", "consumer",
        "auto.offset.reset", "earliest",
        "auto.commit.interval.ms", 200,
        "reconnect.backoff.max.ms", 200);
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("mixed"), new JavaMember());
      while (true) {
        for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
          long at = System.currentTimeMillis();
          report("processed", record.partition(), at, ",\"offset\":" + record.offset() + ",\"key\":\"\",\"finishedAt\":" + at);
        }
      }
    }
  }

  @Override
  public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
    note("assigned", partitions);
  }

  @Override
  public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
    note("revoked", partitions);
  }

  @Override
  public void onPartitionsLost(Collection<TopicPartition> partitions) {
    note("lost", partitions);
  }

  private static void note(String type, Collection<TopicPartition> partitions) {
    for (TopicPartition each : partitions) report(type, each.partition(), System.currentTimeMillis(), "");
  }

  private static void report(String type, int partition, long at, String more) {
    System.out.println("{\"type\":\"" + type + "\",\"partition\":" + partition + ",\"at\":" + at + more + "}");
  }
}
