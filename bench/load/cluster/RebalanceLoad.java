import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * The Java counterpart of sdk-rebalances.ts, with `group.protocol=consumer`. Prints the time of each join in milliseconds, as a
 * JSON array. Arguments: addresses, topic, partitions, joins and the interval between records in milliseconds.
 */
public final class RebalanceLoad {
  private static final Duration POLL = Duration.ofMillis(5);

  private final String addresses;
  private final String topic;
  private volatile boolean isRunning = true;
  private volatile int residentPartitions;

  private RebalanceLoad(String addresses, String topic) {
    this.addresses = addresses;
    this.topic = topic;
  }

  public static void main(String[] args) throws Exception {
    var load = new RebalanceLoad(args[0], args[1]);
    System.out.println(load.measure(Integer.parseInt(args[2]), Integer.parseInt(args[3]), Integer.parseInt(args[4])));
  }

  private List<Double> measure(int partitions, int joins, int intervalMs) throws InterruptedException {
    var threads = List.of(new Thread(() -> produce(partitions, intervalMs)), new Thread(this::reside));
    threads.forEach(Thread::start);
    List<Double> timesMs = new ArrayList<>();
    while (timesMs.size() < joins) {
      while (residentPartitions < partitions) Thread.sleep(10);
      // The resident has just sent a heartbeat. Spread the joins over its interval of 5 s.
      Thread.sleep((long) (5000 * (timesMs.size() + 0.5) / joins));
      try (var newcomer = consumer()) {
        newcomer.partitionsFor(topic);
        long start = System.nanoTime();
        newcomer.subscribe(List.of(topic));
        while (newcomer.poll(POLL).isEmpty()) {}
        timesMs.add((System.nanoTime() - start) / 1e6);
      }
    }
    isRunning = false;
    for (Thread thread : threads) thread.join();
    return timesMs;
  }

  private void reside() {
    try (var resident = consumer()) {
      resident.subscribe(List.of(topic));
      while (isRunning) {
        resident.poll(POLL);
        residentPartitions = resident.assignment().size();
      }
    }
  }

  private void produce(int partitions, int intervalMs) {
    Map<String, Object> config = Map.of("bootstrap.servers", addresses);
    try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
      while (isRunning) {
        for (int partition = 0; partition < partitions; partition++) {
          producer.send(new ProducerRecord<>(topic, partition, null, new byte[100]));
        }
        Thread.sleep(intervalMs);
      }
    } catch (InterruptedException interrupted) {
      throw new IllegalStateException(interrupted);
    }
  }

  private KafkaConsumer<byte[], byte[]> consumer() {
    Map<String, Object> config = Map.of("bootstrap.servers", addresses, "group.id", topic, "group.protocol", "consumer");
    return new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
  }
}
