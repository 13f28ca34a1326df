import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Header;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.annotation.EnableKafka;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.config.ConcurrentKafkaListenerContainerFactory;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.kafka.listener.KafkaMessageListenerContainer;
import org.springframework.kafka.requestreply.ReplyingKafkaTemplate;
import org.springframework.kafka.support.KafkaHeaders;
import org.springframework.kafka.support.TopicPartitionOffset;
import org.springframework.messaging.handler.annotation.SendTo;

/**
 * Both sides of request and reply in Spring, with its default settings. A listener answers the topic "spring" in upper case.
 * For the value "call X", it instead sends X to the topic "sdk" with a ReplyingKafkaTemplate, and answers with that outcome.
 */
@EnableKafka
public class RequestReply {
  private static final Duration timeout = Duration.ofSeconds(60);
  private static ProducerFactory<String, String> producers;
  private static ConsumerFactory<String, String> consumers;
  private static ReplyingKafkaTemplate<String, String, String> template;

  public static void main(String[] args) throws Exception {
    Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "auto.offset.reset", "earliest");
    producers = new DefaultKafkaProducerFactory<>(settings, new StringSerializer(), new StringSerializer());
    consumers = new DefaultKafkaConsumerFactory<>(settings, new StringDeserializer(), new StringDeserializer());
    // The template reads one partition, and so names it in each request.
    var replies = new ContainerProperties(new TopicPartitionOffset("sdk.replies", 2));
    replies.setGroupId("caller");
    template = new ReplyingKafkaTemplate<>(producers, new KafkaMessageListenerContainer<>(consumers, replies));
    template.setReplyErrorChecker(reply -> {
      Header message = reply.headers().lastHeader(KafkaHeaders.EXCEPTION_MESSAGE);
      return message == null ? null : new IllegalStateException(new String(message.value(), StandardCharsets.UTF_8));
    });
    template.start();
    new AnnotationConfigApplicationContext(RequestReply.class);
  }

  @Bean
  public ConcurrentKafkaListenerContainerFactory<String, String> kafkaListenerContainerFactory() {
    var factory = new ConcurrentKafkaListenerContainerFactory<String, String>();
    factory.setConsumerFactory(consumers);
    factory.setReplyTemplate(new KafkaTemplate<>(producers));
    return factory;
  }

  @KafkaListener(topics = "spring", groupId = "spring")
  @SendTo
  public String answer(String value) throws InterruptedException {
    if (!value.startsWith("call ")) return value.toUpperCase();
    try {
      return template.sendAndReceive(new ProducerRecord<>("sdk", "key", value.substring(5)), timeout).get().value();
    } catch (ExecutionException failure) {
      return "failed: " + failure.getCause().getMessage();
    }
  }
}
