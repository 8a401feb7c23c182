import java.io.BufferedReader;
import java.io.FileInputStream;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.HexFormat;
import org.apache.kafka.common.security.ssl.SslPrincipalMapper;

/** Each line of the input has rules in hex, a space and a certificate's path. Prints the user that Kafka makes of it in hex, or "none". */
public class PrincipalOracle {
    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            String[] fields = line.split(" ", 2);
            String rules = new String(HexFormat.of().parseHex(fields[0]), StandardCharsets.UTF_8);
            try (var file = new FileInputStream(fields[1])) {
                var certificate = (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(file);
                String user = SslPrincipalMapper.fromRules(rules).getName(certificate.getSubjectX500Principal().getName());
                System.out.println(HexFormat.of().formatHex(user.getBytes(StandardCharsets.UTF_8)));
            } catch (SslPrincipalMapper.NoMatchingRule | IllegalArgumentException | IndexOutOfBoundsException refusal) {
                System.out.println("none");
            }
        }
    }
}
