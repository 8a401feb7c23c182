import java.io.IOException;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** Gives each test an empty broker. mortarmqd must be on PATH. */
public final class MortarMQ implements BeforeEachCallback, AfterEachCallback {
    private static final String PREFIX = "KAFKA_BOOTSTRAP_SERVERS=";

    private Process process;
    private String bootstrapServers;

    public String bootstrapServers() {
        return bootstrapServers;
    }

    @Override
    public void beforeEach(ExtensionContext context) throws IOException {
        process = new ProcessBuilder("mortarmqd", "--test").redirectError(ProcessBuilder.Redirect.INHERIT).start();
        bootstrapServers = process.inputReader().lines()
                .filter(line -> line.startsWith(PREFIX))
                .findFirst()
                .orElseThrow(() -> new IOException("mortarmqd did not start; see its standard error"))
                .substring(PREFIX.length());
    }

    @Override
    public void afterEach(ExtensionContext context) throws InterruptedException {
        if (process == null) return;
        process.destroy();
        process.waitFor();
    }
}
