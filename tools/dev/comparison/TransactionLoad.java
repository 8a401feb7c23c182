// usage: TransactionLoad BOOTSTRAP TOPIC PRODUCERS RECORDS BYTES WARM_UP_SECONDS SECONDS
// Each producer commits one transaction after another. It prints the number of all commits, and then the duration of each
// commitTransaction() after the warm-up, in nanoseconds. That call includes sending the records.
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;

public record TransactionLoad(String topic, int recordCount, byte[] value, long start, long end, AtomicLong commits) {
    public static void main(String[] arguments) throws Exception {
        var producers = new ArrayList<KafkaProducer<byte[], byte[]>>();
        for (int index = 0; index < Integer.parseInt(arguments[2]); index++) {
            Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "transactional.id", arguments[1] + "-" + index);
            producers.add(new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()));
            producers.get(index).initTransactions();
        }
        long start = System.nanoTime() + (long) (1e9 * Double.parseDouble(arguments[5]));
        var load = new TransactionLoad(arguments[1], Integer.parseInt(arguments[3]), new byte[Integer.parseInt(arguments[4])], start,
                                       start + (long) (1e9 * Double.parseDouble(arguments[6])), new AtomicLong());
        var threads = Executors.newCachedThreadPool();
        var results = threads.invokeAll(producers.stream().<Callable<List<Long>>>map(producer -> () -> load.run(producer)).toList());
        threads.shutdown();
        System.out.println(load.commits);
        for (var result : results) result.get().forEach(System.out::println);
    }

    private List<Long> run(KafkaProducer<byte[], byte[]> producer) {
        try (producer) {
            var durations = new ArrayList<Long>();
            int partitionCount = producer.partitionsFor(topic).size();
            for (int sent = 0; System.nanoTime() < end; commits.incrementAndGet()) {
                producer.beginTransaction();
                for (int left = recordCount; left > 0; left--) producer.send(new ProducerRecord<>(topic, sent++ % partitionCount, null, value));
                long before = System.nanoTime();
                producer.commitTransaction();
                if (before >= start) durations.add(System.nanoTime() - before);
            }
            return durations;
        }
    }
}
