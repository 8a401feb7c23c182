// Kafka's side of round_trip_test.py. It reads the samples of kafka_messages.cc with Kafka's message classes, and prints for sample N:
//   N wrong TEXT       what differs
//   N tagged MESSAGE   the same message, with an unknown tag in each structure
//   N nulled MESSAGE   a request in which one field is null, wherever Kafka allows that
// It skips the versions that this release of Kafka lacks.
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HexFormat;
import java.util.List;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.ObjectSerializationCache;
import org.apache.kafka.common.protocol.types.RawTaggedField;

public final class RoundTrip {
    private static final HexFormat HEX = HexFormat.of();

    public static void main(String[] arguments) throws IOException {
        var input = new BufferedReader(new InputStreamReader(System.in));
        int number = 0;
        for (String line; (line = input.readLine()) != null; ++number) {
            String[] words = line.split(" ");
            short version = Short.parseShort(words[1]);
            for (var api : ApiMessageType.values()) {
                if (api.apiKey() != Short.parseShort(words[0])) continue;
                if (version < api.lowestSupportedVersion() || version > api.highestSupportedVersion(false)) continue;
                try {
                    check(number, api, version, words);
                } catch (ReflectiveOperationException | RuntimeException error) {
                    System.out.println(number + " wrong " + api + " " + version + " " + words[2] + ": " + error);
                }
            }
        }
    }

    private static void check(int number, ApiMessageType api, short version, String[] words) throws ReflectiveOperationException {
        boolean isRequest = words[2].equals("request");
        Message message = isRequest ? api.newRequest() : api.newResponse();
        message.read(new ByteBufferAccessor(ByteBuffer.wrap(HEX.parseHex(words[3].substring(1)))), version);
        for (int i = 4; i < words.length; ++i) {
            String[] pair = words[i].split("=", 2);
            if (!text(find(message, pair[0])).equals(pair[1])) throw new IllegalStateException(pair[0] + " differs");
        }
        if (!encode(message, version).equals(words[3])) throw new IllegalStateException("Kafka encodes it differently");

        String head = String.join(" ", words[0], words[1], words[2], "");
        var structures = new ArrayList<Message>();
        collect(message, structures);
        if (isRequest) {
            for (Message structure : structures) printWithNulls(number + " nulled " + head, message, structure, version);
        }
        if (api.requestHeaderVersion(version) >= 2) {
            for (Message structure : structures) structure.unknownTaggedFields().add(new RawTaggedField(300, new byte[130]));
        }
        System.out.println(number + " tagged " + head + encode(message, version));
    }

    private static void printWithNulls(String head, Message message, Message structure, short version) throws IllegalAccessException {
        for (Field field : objectFields(structure)) {
            Object value = field.get(structure);
            field.set(structure, null);
            try {
                System.out.println(head + encode(message, version));
            } catch (RuntimeException notNullable) {
                // Kafka cannot send that.
            }
            field.set(structure, value);
        }
    }

    // Leaves out a single structure that has only defaults, because that stands for an absent tag.
    private static void collect(Message structure, List<Message> into) throws ReflectiveOperationException {
        into.add(structure);
        for (Field field : objectFields(structure)) {
            Object value = field.get(structure);
            if (value instanceof Collection<?> items) {
                for (Object item : items) {
                    if (item instanceof Message inner) collect(inner, into);
                }
            } else if (value instanceof Message inner && !inner.equals(inner.getClass().getConstructor().newInstance())) {
                collect(inner, into);
            }
        }
    }

    private static List<Field> objectFields(Message structure) {
        var fields = new ArrayList<>(List.of(structure.getClass().getDeclaredFields()));
        fields.removeIf(field -> Modifier.isStatic(field.getModifiers()) || field.getType().isPrimitive() || field.getName().startsWith("_"));
        fields.forEach(field -> field.setAccessible(true));
        return fields;
    }

    private static Object find(Object value, String path) throws ReflectiveOperationException {
        for (String step : path.substring(1).split("/")) {
            if (value instanceof Collection<?> items) value = items.toArray()[Integer.parseInt(step)];
            else value = value.getClass().getMethod(Character.toLowerCase(step.charAt(0)) + step.substring(1)).invoke(value);
        }
        return value;
    }

    private static String text(Object value) throws ReflectiveOperationException {
        if (value instanceof Double real) return String.valueOf(Double.doubleToRawLongBits(real));
        if (value == null || value instanceof Number || value instanceof Boolean) return String.valueOf(value);
        if (value instanceof Collection<?> items) return String.valueOf(items.size());
        if (value instanceof String string) return HEX.formatHex(string.getBytes(StandardCharsets.UTF_8));
        if (value instanceof Uuid id) return HEX.toHexDigits(id.getMostSignificantBits()) + HEX.toHexDigits(id.getLeastSignificantBits());
        if (value instanceof byte[] bytes) return HEX.formatHex(bytes);
        var buffer = (ByteBuffer) (value instanceof ByteBuffer ? value : value.getClass().getMethod("buffer").invoke(value));
        return HEX.formatHex(buffer.array(), buffer.arrayOffset() + buffer.position(), buffer.arrayOffset() + buffer.limit());
    }

    private static String encode(Message message, short version) {
        var cache = new ObjectSerializationCache();
        var buffer = ByteBuffer.allocate(message.size(cache, version));
        message.write(new ByteBufferAccessor(buffer), cache, version);
        return ":" + HEX.formatHex(buffer.array());
    }
}
