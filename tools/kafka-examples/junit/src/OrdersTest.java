import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.extension.RegisterExtension;

class OrdersTest {
    @RegisterExtension
    final MortarMQ broker = new MortarMQ();

    @Test
    @Timeout(60)
    void ordersArriveInOrder() throws Exception {
        Map<String, Object> config =
                Map.of("bootstrap.servers", broker.bootstrapServers(), "group.id", "billing", "auto.offset.reset", "earliest");
        var orders = List.of("apples", "pears", "plums", "figs");
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (String order : orders) producer.send(new ProducerRecord<>("orders", order, order)).get();
        }
        var received = new ArrayList<String>();
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (received.size() < orders.size()) consumer.poll(Duration.ofSeconds(1)).forEach(each -> received.add(each.value()));
        }
        assertEquals(orders, received);
    }
}
