import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * `BOOTSTRAP PROTOCOL:GROUP...` reads five records of the topic `t` for each argument, and commits them. It prints their
 * offsets, or the class of the exception. The protocols are `classic`, `consumer` and `share`. Only classic members leave
 * their group, and those of the group `changed`.
 */
public class ReadFive {
    static final Duration POLL = Duration.ofMillis(200);

    static List<Long> consume(Map<String, Object> config, String protocol) {
        config.putAll(Map.of("group.protocol", protocol, "enable.auto.commit", false, "auto.offset.reset", "earliest"));
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("t"));
        List<Long> offsets = new ArrayList<>();
        while (offsets.size() < 5) {
            consumer.poll(POLL).forEach(record -> offsets.add(record.offset()));
        }
        consumer.commitSync();
        if (protocol.equals("classic") || config.get("group.id").equals("changed")) {
            consumer.close();
        }
        return offsets;
    }

    static List<Long> share(Map<String, Object> config) throws Exception {
        try (Admin admin = Admin.create(config)) {
            var group = new ConfigResource(ConfigResource.Type.GROUP, (String) config.get("group.id"));
            var change = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            // Apache's brokers on ZooKeeper refuse this, and the consumer's own error is of interest.
            admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().toCompletionStage()
                .exceptionally(refused -> null).toCompletableFuture().get();
        }
        config.putAll(Map.of("share.acknowledgement.mode", "explicit", "share.acquire.mode", "record_limit"));
        var consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("t"));
        List<Long> offsets = new ArrayList<>();
        while (offsets.size() < 5) {
            for (var record : consumer.poll(POLL)) {
                consumer.acknowledge(record, AcknowledgeType.ACCEPT);
                offsets.add(record.offset());
            }
        }
        for (var error : consumer.commitSync().values()) {
            if (error.isPresent()) {
                throw error.get();
            }
        }
        return offsets;
    }

    public static void main(String[] args) throws Exception {
        for (String step : List.of(args).subList(1, args.length)) {
            String protocol = step.split(":")[0];
            Map<String, Object> config = new HashMap<>(Map.of(
                "bootstrap.servers", args[0], "group.id", step.split(":")[1], "max.poll.records", 5));
            try {
                System.out.println(protocol.equals("share") ? share(config) : consume(config, protocol));
            } catch (KafkaException e) {
                System.out.println(e.getClass().getSimpleName());
            }
        }
        System.exit(0);
    }
}
