// Counts the records of the topic `words` by value, and writes each new count to the topic `counts`.
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.enumerator.initializer.OffsetsInitializer;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;

public final class WordCount {
    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 2 && arguments.length != 3) {
            System.err.println("usage: WordCount BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY [AT_LEAST_ONCE]");
            System.exit(2);
        }
        var words = KafkaSource.<String>builder()
            .setBootstrapServers(arguments[0])
            .setTopics("words")
            .setGroupId("word-count")
            .setStartingOffsets(OffsetsInitializer.earliest())
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        var counts = KafkaSink.<String>builder()
            .setBootstrapServers(arguments[0])
            .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                .setTopic("counts")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .setDeliveryGuarantee(arguments.length == 3 ? DeliveryGuarantee.valueOf(arguments[2]) : DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("word-count")
            .build();

        var flink = StreamExecutionEnvironment.getExecutionEnvironment(configuration(Path.of(arguments[1])));
        flink.fromSource(words, WatermarkStrategy.noWatermarks(), "words")
            .map(word -> Tuple2.of(word, 1L))
            .returns(Types.TUPLE(Types.STRING, Types.LONG))
            .keyBy(count -> count.f0)
            .sum(1)
            .map(count -> count.f0 + " " + count.f1)
            .sinkTo(counts);
        flink.execute("word count");
    }

    private static Configuration configuration(Path checkpoints) throws IOException {
        var settings = new Configuration();
        settings.setString("parallelism.default", "2");
        settings.setString("rest.bind-address", "127.0.0.1");
        settings.setString("jobmanager.bind-host", "127.0.0.1");
        settings.setString("execution.checkpointing.interval", "1s");
        settings.setString("execution.checkpointing.dir", checkpoints.toUri().toString());
        settings.setString("execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION");
        latestCheckpoint(checkpoints).ifPresent(path -> settings.setString("execution.state-recovery.path", path.toUri().toString()));
        return settings;
    }

    // A complete checkpoint has the file JOB/chk-N/_metadata.
    private static Optional<Path> latestCheckpoint(Path checkpoints) throws IOException {
        try (var paths = Files.walk(Files.createDirectories(checkpoints))) {
            return paths.filter(path -> path.endsWith("_metadata")).max(Comparator.comparingLong(path -> path.toFile().lastModified()));
        }
    }
}
