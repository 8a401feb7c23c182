// Counts the records of the topic `words` by value, and writes the counts that changed to the topic `counts`.
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

public final class WordCount {
    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 2) {
            System.err.println("usage: WordCount BOOTSTRAP_SERVERS CHECKPOINT_DIRECTORY");
            System.exit(2);
        }
        var spark = SparkSession.builder()
            .appName("word count")
            .master("local[2]")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.ui.enabled", false)
            .config("spark.log.level", "WARN")
            .config("spark.sql.shuffle.partitions", 2)
            .getOrCreate();
        var words = spark.readStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", arguments[0])
            .option("subscribe", "words")
            .option("startingOffsets", "earliest")
            .load()
            .selectExpr("cast(value as string) as word");
        words.groupBy("word")
            .count()
            .selectExpr("concat(word, ' ', count) as value")
            .writeStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", arguments[0])
            .option("topic", "counts")
            .option("checkpointLocation", arguments[1])
            .outputMode("update")
            .trigger(Trigger.ProcessingTime("1 second"))
            .start()
            .awaitTermination();
    }
}
