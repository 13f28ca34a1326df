import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.TestInputTopic;
import org.apache.kafka.streams.TopologyTestDriver;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.processor.PunctuationType;
import org.apache.kafka.streams.processor.api.Processor;
import org.apache.kafka.streams.processor.api.ProcessorContext;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.state.SessionStore;
import org.apache.kafka.streams.state.WindowStore;

/**
 * Runs the topologies of test/support/streams-cases.ts through Kafka Streams' TopologyTestDriver. Each line of standard input
 * is a case, and each line of standard output is that case's output records.
 */
public class Reference {
  static final ValueJoiner<String, String, String> PAIR = (left, right) -> left + "+" + right;
  static final Aggregator<String, String, String> APPEND = (key, value, all) -> all + value;

  public static void main(String[] args) throws Exception {
    var json = new ObjectMapper();
    var lines = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = lines.readLine()) != null; ) System.out.println(json.writeValueAsString(run(json.readTree(line))));
  }

  static List<Object[]> run(JsonNode test) throws Exception {
    var builder = new StreamsBuilder();
    build(builder, test).to("out");
    Path state = Files.createTempDirectory("streams-reference");
    var settings = new Properties();
    settings.put("state.dir", state.toString());
    settings.put("default.key.serde", Serdes.StringSerde.class);
    settings.put("default.value.serde", Serdes.StringSerde.class);
    settings.put("statestore.cache.max.bytes", 0);
    // By default, closed windows are looked for only once a second of wall-clock time.
    settings.put("__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", 0L);
    settings.put("__emit.interval.ms.kstreams.windowed.aggregation__", 0L);
    var output = new ArrayList<Object[]>();
    try (var driver = new TopologyTestDriver(builder.build(), settings)) {
      Map<String, TestInputTopic<String, String>> topics = new HashMap<>();
      for (JsonNode record : test.get("input")) {
        topics
            .computeIfAbsent(record.get(0).asText(), name -> driver.createInputTopic(name, new StringSerializer(), new StringSerializer()))
            .pipeInput(record.get(1).textValue(), record.get(2).textValue(), record.get(3).asLong());
      }
      for (var record : driver.createOutputTopic("out", new StringDeserializer(), new StringDeserializer()).readRecordsToList()) {
        output.add(new Object[] {record.key(), record.value(), record.timestamp()});
      }
    }
    try (var files = Files.walk(state)) {
      files.sorted(java.util.Comparator.reverseOrder()).forEach(path -> path.toFile().delete());
    }
    return output;
  }

  static KStream<String, String> build(StreamsBuilder builder, JsonNode test) {
    String[] name = test.get("topology").asText().split(" ");
    String variant = name.length > 1 ? name[1] : "";
    Duration size = Duration.ofMillis(test.get("size").asLong());
    Duration other = Duration.ofMillis(test.get("other").asLong());
    Duration grace = Duration.ofMillis(test.get("grace").asLong());
    EmitStrategy emit = variant.equals("final") ? EmitStrategy.onWindowClose() : EmitStrategy.onWindowUpdate();
    boolean hasDefaultRetention = test.path("hasDefaultRetention").asBoolean();
    // With the default retention, a window expires before its final result is forwarded if stream time jumps.
    var windowStore = Materialized.<String, String, WindowStore<Bytes, byte[]>>as("windows");
    if (!hasDefaultRetention) windowStore.withRetention(Duration.ofHours(1));
    switch (name[0]) {
      case "stateless": {
        var branches = stream(builder, "a")
            .filter((key, value) -> value != null)
            .split(Named.as("is-"))
            .branch((key, value) -> value.startsWith("x"), Branched.as("x"))
            .defaultBranch(Branched.as("rest"));
        KStream<String, String> doubled =
            branches.get("is-x").flatMap((key, value) -> List.of(KeyValue.pair(key, value), KeyValue.pair(value, "" + key)));
        return doubled.merge(branches.get("is-rest").map((key, value) -> KeyValue.pair(initial(value), PAIR.apply(key, value))));
      }
      case "timer":
        return stream(builder, "a").process(() -> new Processor<String, String, String, String>() {
          int count;

          public void init(ProcessorContext<String, String> context) {
            context.schedule(size, PunctuationType.STREAM_TIME, time -> context.forward(new Record<>("count", "" + count, time)));
          }

          public void process(Record<String, String> record) {
            count++;
          }
        });
      case "count":
        return stream(builder, "a").groupBy((key, value) -> initial(value)).count().toStream().mapValues(String::valueOf);
      case "reduce":
        return stream(builder, "a").groupByKey().reduce((all, value) -> all + value).toStream();
      case "regroup":
        return table(builder, "a")
            .filter((key, value) -> !value.endsWith("0"))
            .groupBy((key, value) -> KeyValue.pair(initial(value), value))
            .aggregate(() -> "", APPEND, (key, value, all) -> all.replace(value, ""))
            .toStream();
      case "tumbling", "hopping": {
        var windows = TimeWindows.ofSizeAndGrace(size, grace).advanceBy(name[0].equals("hopping") ? other : size);
        return flat(stream(builder, "a").groupByKey().windowedBy(windows).emitStrategy(emit).aggregate(() -> "", APPEND, windowStore));
      }
      case "sliding": {
        var windows = SlidingWindows.ofTimeDifferenceAndGrace(size, grace);
        return flat(stream(builder, "a").groupByKey().windowedBy(windows).emitStrategy(emit).aggregate(() -> "", APPEND, windowStore));
      }
      case "session": {
        // With the default retention, the store hides a session during the last millisecond in which it is open.
        var store = Materialized.<String, String, SessionStore<Bytes, byte[]>>as("sessions");
        if (!hasDefaultRetention) store.withRetention(size.plus(grace).plusMillis(1));
        var windows = SessionWindows.ofInactivityGapAndGrace(size, grace);
        return flat(stream(builder, "a").groupByKey().windowedBy(windows).emitStrategy(emit).aggregate(() -> "", APPEND, (key, one, two) -> one + two, store));
      }
      case "stream-stream": {
        var windows = JoinWindows.ofTimeDifferenceAndGrace(size, grace).after(other);
        KStream<String, String> a = stream(builder, "a"), b = stream(builder, "b");
        return variant.equals("inner") ? a.join(b, PAIR, windows) : variant.equals("left") ? a.leftJoin(b, PAIR, windows) : a.outerJoin(b, PAIR, windows);
      }
      case "stream-table": {
        var b = table(builder, "b");
        return variant.equals("inner") ? stream(builder, "a").join(b, PAIR) : stream(builder, "a").leftJoin(b, PAIR);
      }
      case "stream-global": {
        GlobalKTable<String, String> b = builder.globalTable("b");
        KeyValueMapper<String, String, String> keyOf = (key, value) -> initial(value);
        return variant.equals("inner") ? stream(builder, "a").join(b, keyOf, PAIR) : stream(builder, "a").leftJoin(b, keyOf, PAIR);
      }
      case "table-table": {
        KTable<String, String> a = table(builder, "a"), b = table(builder, "b");
        return (variant.equals("inner") ? a.join(b, PAIR) : variant.equals("left") ? a.leftJoin(b, PAIR) : a.outerJoin(b, PAIR)).toStream();
      }
      case "foreign-key": {
        KTable<String, String> a = table(builder, "a"), b = table(builder, "b");
        java.util.function.Function<String, String> keyOf = Reference::initial;
        return (variant.equals("inner") ? a.join(b, keyOf, PAIR) : a.leftJoin(b, keyOf, PAIR)).toStream();
      }
      default:
        throw new IllegalArgumentException("unknown topology " + name[0]);
    }
  }

  static KStream<String, String> stream(StreamsBuilder builder, String topic) {
    return builder.stream(topic);
  }

  static KTable<String, String> table(StreamsBuilder builder, String topic) {
    return builder.table(topic, Materialized.as(topic + "-table"));
  }

  static String initial(String value) {
    return value == null || value.startsWith("_") ? null : value.substring(0, 1);
  }

  static KStream<String, String> flat(KTable<Windowed<String>, String> table) {
    return table.toStream((windowed, value) -> windowed.key() + "@" + windowed.window().start() + "-" + windowed.window().end());
  }
}
