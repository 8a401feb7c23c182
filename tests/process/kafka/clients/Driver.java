// The driver for Apache Kafka's Java client, 3.x and 4.x. README.md describes its interface.
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Random;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public final class Driver {
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in));

    public static void main(String[] arguments) throws IOException {
        var settings = new Properties();
        settings.put("bootstrap.servers", arguments[1]);
        for (String argument : arguments) {
            String[] pair = argument.split("=", 2);
            if (pair.length == 2) settings.put(pair[0], pair[1]);
        }
        if (arguments[0].equals("produce")) produce(settings, arguments[2]);
        else if (arguments[0].equals("transform")) transform(settings, arguments[2], arguments[3]);
        else if (arguments[0].equals("obey")) obey(settings);
        else consume(settings, arguments[2], arguments[3]);
    }

    private static void produce(Properties settings, String topic) throws IOException {
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            for (String line; (line = INPUT.readLine()) != null; ) {
                String value = line;
                producer.send(new ProducerRecord<>(topic, value, value), (place, error) -> {
                    if (error == null) System.out.println("ack " + place.partition() + " " + place.offset() + " " + value);
                    else System.err.println(value + ": " + error);
                });
            }
        }
    }

    private static String sendTogether(KafkaProducer<String, byte[]> producer, String topic, List<String> records) {
        var acknowledged = new ConcurrentLinkedQueue<String>();
        for (String record : records) {
            String[] parts = (record + ":1").split(":");
            String name = parts[0];
            var value = new byte[Integer.parseInt(parts[1])];
            new Random().nextBytes(value);
            Long timestamp = name.startsWith("old") ? Long.valueOf(1) : null;
            producer.send(new ProducerRecord<>(topic, null, timestamp, name.startsWith("keyless") ? null : name, value), (place, error) -> {
                if (error == null) acknowledged.add(name);
                else System.err.println(name + ": " + error);
            });
        }
        producer.flush();
        return String.join(" ", acknowledged);
    }

    private static void obey(Properties settings) throws IOException {
        settings.put("group.id", "steps");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer());
             var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            for (String line; (line = INPUT.readLine()) != null; ) {
                var words = List.of(line.split(" "));
                try {
                    String result = "";
                    switch (words.get(0)) {
                        case "init" -> producer.initTransactions();
                        case "begin" -> producer.beginTransaction();
                        case "commit" -> producer.commitTransaction();
                        case "abort" -> producer.abortTransaction();
                        case "offsets" -> producer.sendOffsetsToTransaction(
                            Map.of(new TopicPartition(words.get(1), 0), new OffsetAndMetadata(0)), consumer.groupMetadata());
                        default -> result = sendTogether(producer, words.get(1), words.subList(2, words.size()));
                    }
                    System.out.println("ok " + result);
                } catch (KafkaException | IllegalStateException error) {
                    System.out.println("error " + error);
                }
            }
        }
    }

    private static void transform(Properties settings, String topic, String output) {
        settings.put("group.id", output);
        settings.put("transactional.id", output);
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        settings.put("max.poll.records", "10");
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            producer.initTransactions();
            consumer.subscribe(List.of(topic));
            for (int number = 0; ; ) {
                var records = consumer.poll(Duration.ofMillis(200));
                for (boolean isDone = records.isEmpty(); !isDone; ) {
                    var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
                    producer.beginTransaction();
                    for (var record : records) {
                        producer.send(new ProducerRecord<>(output, record.value(), record.value()));
                        offsets.put(new TopicPartition(topic, record.partition()), new OffsetAndMetadata(record.offset() + 1));
                    }
                    producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
                    producer.flush();
                    isDone = ++number % 10 != 0;
                    if (isDone) producer.commitTransaction();
                    else producer.abortTransaction();
                }
                if (!records.isEmpty()) System.out.println("committed");
            }
        }
    }

    private static void consume(Properties settings, String topic, String group) {
        settings.put("group.id", group);
        settings.put("auto.offset.reset", "earliest");
        var reader = new Thread(() -> INPUT.lines().forEach(line -> {}));
        reader.setDaemon(true);
        reader.start();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(topic));
            while (reader.isAlive()) {
                for (var record : consumer.poll(Duration.ofMillis(200)))
                    System.out.println("record " + record.partition() + " " + record.offset() + " " + record.value());
            }
        }
    }
}
