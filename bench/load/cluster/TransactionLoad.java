import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/**
 * Runs transactions one after another, and prints their count and the percentiles of their durations as JSON. Arguments:
 * addresses, topic, partitions, records per transaction, record size and seconds.
 */
public final class TransactionLoad {
  private static final int COUNT_MAX = 1_000_000;

  public static void main(String[] args) throws Exception {
    String topic = args[1];
    int partitions = Integer.parseInt(args[2]);
    int records = Integer.parseInt(args[3]);
    byte[] value = new byte[Integer.parseInt(args[4])];
    Map<String, Object> config = Map.of("bootstrap.servers", args[0], "transactional.id", topic);
    long[] commits = new long[COUNT_MAX];
    long[] wholes = new long[COUNT_MAX];
    int count = 0;
    try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
      producer.initTransactions();
      long end = System.nanoTime() + (long) (Double.parseDouble(args[5]) * 1e9);
      for (; count < COUNT_MAX && (count == 0 || System.nanoTime() < end); count++) {
        long begun = System.nanoTime();
        producer.beginTransaction();
        List<Future<?>> results = new ArrayList<>();
        for (int index = 0; index < records; index++) {
          results.add(producer.send(new ProducerRecord<>(topic, index % partitions, null, value)));
        }
        producer.flush();
        for (Future<?> result : results) result.get();
        long sent = System.nanoTime();
        producer.commitTransaction();
        commits[count] = System.nanoTime() - sent;
        wholes[count] = System.nanoTime() - begun;
      }
    }
    System.out.println("{\"count\":" + count + ",\"commitP50Ms\":" + percentileMs(commits, count, 50)
        + ",\"commitP99Ms\":" + percentileMs(commits, count, 99) + ",\"wholeP50Ms\":" + percentileMs(wholes, count, 50) + "}");
  }

  private static double percentileMs(long[] nanoseconds, int count, int percent) {
    Arrays.sort(nanoseconds, 0, count);
    return nanoseconds[count * percent / 100] / 1e6;
  }
}
