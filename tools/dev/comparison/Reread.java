// Reads a whole topic for each line of standard input, and then prints how many records it got. Unlike ConsumerPerformance, it can
// run for long on a small backlog. The consumer has its default settings.
// usage: Reread TOPIC COUNT NAME=VALUE...
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.Properties;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public final class Reread {
    public static void main(String[] arguments) throws IOException {
        String topic = arguments[0];
        long expected = Long.parseLong(arguments[1]);
        var settings = new Properties();
        Arrays.stream(arguments).skip(2).map(each -> each.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
        var input = new BufferedReader(new InputStreamReader(System.in));
        while (input.readLine() != null) {
            var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            var partitions = consumer.partitionsFor(topic).stream().map(each -> new TopicPartition(topic, each.partition())).toList();
            consumer.assign(partitions);
            partitions.forEach(partition -> consumer.seek(partition, 0));
            long count = 0;
            for (int polled = 1; polled > 0 && count < expected; count += polled)
                polled = consumer.poll(Duration.ofSeconds(60)).count();
            System.out.println(count);
            // Its last fetch still waits at the broker, which would delay a seek or an orderly close.
            consumer.close(CloseOptions.timeout(Duration.ZERO));
        }
    }
}
