import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.util.Collection;
import java.util.HexFormat;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.message.ApiMessageType;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.protocol.ByteBufferAccessor;
import org.apache.kafka.common.protocol.Message;
import org.apache.kafka.common.protocol.MessageUtil;
import org.apache.kafka.common.protocol.types.BoundField;
import org.apache.kafka.common.protocol.types.Schema;
import org.apache.kafka.common.protocol.types.Struct;
import org.apache.kafka.common.protocol.types.TaggedFields;
import org.apache.kafka.common.protocol.types.Type;
import org.apache.kafka.common.record.MemoryRecords;

/**
 * Prints the versions of messages that Kafka 4 has dropped, as the classes of Kafka 3.9 write and read them.
 * Each number and each text of a message differs from all others, so that two exchanged fields show.
 */
public class DescribeDroppedVersions {
    /** The first version of an API in Kafka 4, or -1 if it has none. */
    static int firstKeptVersion(ApiMessageType api) {
        return switch (api) {
            case LEADER_AND_ISR, STOP_REPLICA, UPDATE_METADATA, CONTROLLED_SHUTDOWN -> -1;
            case FETCH -> 4;
            case PRODUCE -> 3;
            case OFFSET_COMMIT, CREATE_TOPICS, OFFSET_FOR_LEADER_EPOCH, ALTER_PARTITION -> 2;
            case LIST_OFFSETS, OFFSET_FETCH, DELETE_TOPICS, WRITE_TXN_MARKERS, DESCRIBE_ACLS, CREATE_ACLS, DELETE_ACLS,
                DESCRIBE_CONFIGS, ALTER_REPLICA_LOG_DIRS, DESCRIBE_LOG_DIRS, CREATE_DELEGATION_TOKEN,
                RENEW_DELEGATION_TOKEN, EXPIRE_DELEGATION_TOKEN, DESCRIBE_DELEGATION_TOKEN -> 1;
            default -> 0;
        };
    }

    static class Sampler {
        final boolean hasNulls;
        int count;
        boolean flag;

        Sampler(boolean hasNulls) {
            this.hasNulls = hasNulls;
            this.flag = hasNulls;
        }

        @SuppressWarnings("unchecked")
        Object sample(Type type) {
            if (hasNulls && type.isNullable()) {
                return null;
            }
            if (type instanceof Schema schema) {
                Struct struct = new Struct(schema);
                for (BoundField field : schema.fields()) {
                    struct.set(field, sample(field.def.type));
                }
                return struct;
            }
            if (type instanceof TaggedFields tagged) {
                var values = new TreeMap<Integer, Object>();
                var fields = (Map<Integer, org.apache.kafka.common.protocol.types.Field>) read(tagged, "fields");
                new TreeMap<>(fields).forEach((tag, field) -> values.put(tag, sample(field.type)));
                return values;
            }
            if (type.isArray()) {
                return new Object[] {sample(type.arrayElementType().get())};
            }

            count++;
            ByteBuffer bytes = ByteBuffer.wrap(("b" + count).getBytes(StandardCharsets.US_ASCII));
            return switch (type.toString().replaceAll("COMPACT_|NULLABLE_", "")) {
                case "BOOLEAN" -> flag = !flag;
                case "INT8" -> (byte) count;
                case "INT16" -> (short) count;
                case "INT32" -> count;
                case "INT64" -> (long) count;
                case "UUID" -> new Uuid(count, count);
                case "STRING" -> "s" + count;
                case "BYTES" -> bytes;
                case "RECORDS" -> MemoryRecords.readableRecords(bytes);
                default -> throw new IllegalArgumentException(type.toString());
            };
        }
    }

    static Object read(Object owner, String name) {
        try {
            Field field = owner.getClass().getDeclaredField(name);
            field.setAccessible(true);
            return field.get(owner);
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException(e);
        }
    }

    /** A value in the syntax of Rust's Debug. */
    static String describe(Object value) {
        return switch (value) {
            case null -> "None";
            case String text -> '"' + text + '"';
            case byte[] bytes -> "b" + describe(new String(bytes, StandardCharsets.US_ASCII));
            case MemoryRecords records -> describe(MessageUtil.byteBufferToArray(records.buffer()));
            case Collection<?> items -> items.stream().map(item -> describe(item)).collect(Collectors.joining(",", "[", "]"));
            case Message message -> describeFields(message);
            default -> value.toString();
        };
    }

    static String describeFields(Message message) {
        StringJoiner text = new StringJoiner(",", "{", "}");
        for (Field field : message.getClass().getDeclaredFields()) {
            if (Modifier.isStatic(field.getModifiers()) || Set.of("_unknownTaggedFields", "next", "prev").contains(field.getName())) {
                continue;
            }
            text.add(field.getName().replaceAll("[A-Z]", "_$0").toLowerCase() + ":" + describe(read(message, field.getName())));
        }
        return text.toString();
    }

    static void print(ApiMessageType api, boolean isRequest) {
        String name = api.name + (isRequest ? "Request" : "Response");
        Schema[] schemas = isRequest ? api.requestSchemas() : api.responseSchemas();
        int end = firstKeptVersion(api);
        if (end < 0) {
            end = schemas.length;
            System.out.println(name + " default " + describe(isRequest ? api.newRequest() : api.newResponse()));
        }

        for (short version = 0; version < end; version++) {
            short header = isRequest ? api.requestHeaderVersion(version) : api.responseHeaderVersion(version);
            for (boolean hasNulls : new boolean[] {false, true}) {
                Struct struct = (Struct) new Sampler(hasNulls).sample(schemas[version]);
                ByteBuffer bytes = ByteBuffer.allocate(struct.sizeOf());
                struct.writeTo(bytes);

                ApiMessage message = isRequest ? api.newRequest() : api.newResponse();
                message.read(new ByteBufferAccessor(bytes.flip()), version);
                String hex = HexFormat.of().formatHex(bytes.array());
                System.out.println(name + " " + version + " " + header + " " + hex + " " + describe(message));
            }
        }
    }

    public static void main(String[] args) {
        System.out.println("# The versions that Kafka 4 has dropped: name, version, version of the header, bytes, fields.");
        System.out.println("# Written by DescribeDroppedVersions.java on the class path of kafka-clients 3.9.2, through uniq.");
        for (ApiMessageType api : ApiMessageType.values()) {
            print(api, true);
            print(api, false);
        }
    }
}
