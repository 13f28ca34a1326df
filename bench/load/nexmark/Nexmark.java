import java.time.Duration;
import java.util.Properties;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.*;

/**
 * The queries of queries.ts for Kafka Streams, with one thread, RocksDB and its record cache. Its arguments and output are those
 * of application.ts. Final results use `suppress`, because `emitStrategy` would turn the cache off.
 */
public class Nexmark {
  public static class Person {
    public long id, dateTime;
    public String name, email, creditCard, city, state, extra;
  }

  public static class Auction {
    public long id, initialBid, reserve, dateTime, expires, seller, category;
    public String itemName, description, extra;
  }

  public static class Bid {
    public long auction, bidder, price, dateTime;
    public String extra;
  }

  public record Price(long auction, long price) {}

  public record Seller(long id, String name, long price) {}

  public record Best(long auction, long score, long auctions) {
    Best better(Best other) {
      Best best = score > other.score || (score == other.score && auction < other.auction) ? this : other;
      return new Best(best.auction, best.score, auctions + other.auctions);
    }
  }

  static final ObjectMapper MAPPER = new ObjectMapper();
  static final Serde<String> TEXT = Serdes.String();
  static final Duration WINDOW = Duration.ofSeconds(10);
  static long remaining;

  public static void main(String[] args) {
    String bootstrap = args[0], query = args[1], guarantee = args[2], id = args[3], directory = args[4];
    remaining = Long.parseLong(args[5]);
    var builder = new StreamsBuilder();
    build(builder, query, id + "-out");
    var settings = new Properties();
    settings.put("bootstrap.servers", bootstrap);
    settings.put("application.id", id);
    settings.put("state.dir", directory);
    settings.put("processing.guarantee", guarantee.equals("exactly-once") ? "exactly_once_v2" : "at_least_once");
    settings.put("commit.interval.ms", 1000);
    settings.put("producer.batch.size", 256 * 1024);
    // A static member replaces its killed predecessor without waiting for the session timeout.
    settings.put("main.consumer.group.instance.id", "only");
    var streams = new KafkaStreams(builder.build(), settings);
    streams.setUncaughtExceptionHandler(error -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
  }

  static void build(StreamsBuilder builder, String query, String output) {
    switch (query) {
      case "q1" -> read(builder, "bids", Bid.class)
          .mapValues(bid -> {
            bid.price = bid.price * 908 / 1000;
            return bid;
          })
          .to(output, Produced.with(TEXT, json(Bid.class)));
      case "q2" -> read(builder, "bids", Bid.class)
          .filter((key, bid) -> bid.auction % 123 == 0)
          .mapValues(bid -> new Price(bid.auction, bid.price))
          .to(output, Produced.with(TEXT, json(Price.class)));
      case "q5" -> bestOfWindow(output, read(builder, "bids", Bid.class)
          .groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW).advanceBy(Duration.ofSeconds(2)))
          .count()
          .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
          .toStream());
      case "q7" -> bestOfWindow(output, read(builder, "bids", Bid.class)
          .groupByKey()
          .windowedBy(TimeWindows.ofSizeWithNoGrace(WINDOW))
          .reduce((one, other) -> other.price > one.price ? other : one)
          .suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))
          .toStream()
          .mapValues(bid -> bid.price));
      case "q8", "q8-large" -> read(builder, "persons", Person.class)
          .join(
              read(builder, "auctions", Auction.class),
              (person, auction) -> new Seller(person.id, person.name, auction.reserve),
              JoinWindows.ofTimeDifferenceAndGrace(query.equals("q8") ? WINDOW : Duration.ofHours(1), WINDOW),
              StreamJoined.with(TEXT, json(Person.class), json(Auction.class)))
          .to(output, Produced.with(TEXT, json(Seller.class)));
      default -> throw new IllegalArgumentException("unknown query " + query);
    }
  }

  static void bestOfWindow(String output, KStream<Windowed<String>, Long> scores) {
    scores
        .map((window, score) -> KeyValue.pair(Long.toString(window.window().start()), new Best(Long.parseLong(window.key()), score, 1)))
        .groupByKey(Grouped.with(TEXT, json(Best.class)))
        .reduce(Best::better)
        .toStream()
        .to(output, Produced.with(TEXT, json(Best.class)));
  }

  static <T> KStream<String, T> read(StreamsBuilder builder, String topic, Class<T> type) {
    return builder.stream(topic, Consumed.with(TEXT, json(type))).peek((key, value) -> {
      if (--remaining == 0) System.out.println("reached");
    });
  }

  static <T> Serde<T> json(Class<T> type) {
    var reader = MAPPER.readerFor(type);
    var writer = MAPPER.writerFor(type);
    return Serdes.serdeFrom(
        (topic, value) -> {
          try {
            return value == null ? null : writer.writeValueAsBytes(value);
          } catch (java.io.IOException error) {
            throw new java.io.UncheckedIOException(error);
          }
        },
        (topic, bytes) -> {
          try {
            return bytes == null ? null : reader.<T>readValue(bytes);
          } catch (java.io.IOException error) {
            throw new java.io.UncheckedIOException(error);
          }
        });
  }
}
