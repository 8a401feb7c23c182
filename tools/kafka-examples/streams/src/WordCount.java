// Counts the records of the topic `words` by value, and writes each new count to the topic `counts`.
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.Materialized;

public final class WordCount {
    public static void main(String[] arguments) {
        if (arguments.length < 2) exitWithUsage();
        var builder = new StreamsBuilder();
        builder.<String, String>stream("words")
            .groupBy((key, word) -> word, Grouped.as("words"))
            .count(Materialized.as("totals"))
            .toStream()
            .mapValues((word, count) -> word + " " + count)
            .to("counts");

        var streams = new KafkaStreams(builder.build(), settings(List.of(arguments)));
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }

    private static Properties settings(List<String> arguments) {
        var settings = new Properties();
        settings.put("application.id", "word-count");
        settings.put("bootstrap.servers", arguments.get(0));
        settings.put("state.dir", arguments.get(1));
        settings.put("processing.guarantee", "exactly_once_v2");
        settings.put("default.key.serde", Serdes.StringSerde.class);
        settings.put("default.value.serde", Serdes.StringSerde.class);
        // The cache would leave out intermediate counts.
        settings.put("statestore.cache.max.bytes", "0");
        // A restarted job waits this long for the killed one to leave its group.
        settings.put("session.timeout.ms", "10000");
        for (String setting : arguments.subList(2, arguments.size())) {
            String[] parts = setting.split("=", 2);
            if (parts.length != 2) exitWithUsage();
            settings.put(parts[0], parts[1]);
        }
        return settings;
    }

    private static void exitWithUsage() {
        System.err.println("usage: WordCount BOOTSTRAP_SERVERS STATE_DIRECTORY [NAME=VALUE...]");
        System.exit(2);
    }
}
