import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicIdPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Consumers of share groups.
 *
 * `BOOTSTRAP features` tries each kind of acknowledgement, the limit of deliveries, locks and transactions.
 * `BOOTSTRAP rounds FILE` works on the three partitions of `queued` until the file exists. It fails if the broker accepts
 * a record twice, or never delivers one.
 */
public class Workers {
    static final long WAIT_NS = 110_000_000_000L;

    static String brokers;
    static Admin admin;
    static KafkaProducer<String, String> producer;

    static void fail(Throwable cause) {
        cause.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    static void check(boolean holds, String otherwise) {
        if (!holds) {
            fail(new AssertionError(otherwise));
        }
    }

    static void await(String what, Callable<Boolean> condition) throws Exception {
        long start = System.nanoTime();
        while (!condition.call()) {
            check(System.nanoTime() - start < WAIT_NS, "still waiting for: " + what);
            Thread.sleep(30);
        }
    }

    /** Lets a group begin at the first record, and sets further keys. */
    static void configure(String group, String... settings) throws Exception {
        List<AlterConfigOp> changes = new ArrayList<>();
        changes.add(new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET));
        for (String setting : settings) {
            changes.add(new AlterConfigOp(new ConfigEntry(setting.split("=")[0], setting.split("=")[1]), AlterConfigOp.OpType.SET));
        }
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), changes)).all().get();
    }

    /** Creates a topic and a group of one name. */
    static void create(String name, String... settings) throws Exception {
        configure(name, settings);
        admin.createTopics(List.of(new NewTopic(name, 1, (short) 1))).all().get();
    }

    static void write(String topic, String... values) throws Exception {
        for (String value : values) {
            producer.send(new ProducerRecord<>(topic, value)).get();
        }
    }

    static KafkaShareConsumer<String, String> join(String name, String... settings) {
        Map<String, Object> config = new HashMap<>(Map.of(
            "bootstrap.servers", brokers, "group.id", name, "share.acknowledgement.mode", "explicit"));
        for (String setting : settings) {
            config.put(setting.split("=")[0], setting.split("=")[1]);
        }
        KafkaShareConsumer<String, String> consumer = new KafkaShareConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of(name));
        return consumer;
    }

    /** Polls until records arrive, which must be these, as `VALUE#DELIVERY`. */
    static List<ConsumerRecord<String, String>> expect(KafkaShareConsumer<String, String> consumer, String... wanted) throws Exception {
        List<ConsumerRecord<String, String>> records = new ArrayList<>();
        await(List.of(wanted).toString(), () -> {
            // Each further poll could start a fetch that takes the next records.
            consumer.poll(Duration.ofNanos(WAIT_NS)).forEach(records::add);
            return !records.isEmpty();
        });
        List<String> found = records.stream().map(r -> r.value() + "#" + r.deliveryCount().get()).toList();
        check(found.equals(List.of(wanted)), "got " + found + ", not " + List.of(wanted));
        return records;
    }

    static void commit(KafkaShareConsumer<String, String> consumer) {
        consumer.commitSync().values().forEach(error -> check(error.isEmpty(), "an acknowledgement fails: " + error));
    }

    static void settle(KafkaShareConsumer<String, String> consumer, List<ConsumerRecord<String, String>> records, AcknowledgeType type) {
        records.forEach(record -> consumer.acknowledge(record, type));
        commit(consumer);
    }

    static void awaitNoLag(String group) throws Exception {
        await("no lag in " + group, () -> {
            try {
                var offsets = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).all().get().get(group);
                return !offsets.isEmpty() && offsets.values().stream().allMatch(o -> o != null && o.lag().equals(Optional.of(0L)));
            } catch (ExecutionException e) {
                return false;
            }
        });
    }

    static void acknowledgements() throws Exception {
        create("jobs", "share.delivery.count.limit=3");
        write("jobs", "good", "bad", "again");
        try (var first = join("jobs")) {
            var held = expect(first, "good#1", "bad#1", "again#1");
            try (var second = join("jobs", "share.acknowledgement.mode=implicit")) {
                write("jobs", "more");
                expect(second, "more#1");
                commit(second);
            }
            first.acknowledge(held.get(0), AcknowledgeType.ACCEPT);
            first.acknowledge(held.get(1), AcknowledgeType.REJECT);
            first.acknowledge(held.get(2), AcknowledgeType.RELEASE);
            commit(first);
            settle(first, expect(first, "again#2"), AcknowledgeType.RELEASE);
            settle(first, expect(first, "again#3"), AcknowledgeType.RELEASE);
            write("jobs", "slow");
            settle(first, expect(first, "slow#1"), AcknowledgeType.RENEW);
            expect(first, "slow#1");
        }
        try (var third = join("jobs")) {
            settle(third, expect(third, "slow#2"), AcknowledgeType.ACCEPT);
        }
        awaitNoLag("jobs");
        System.out.println("acknowledgements");
    }

    static void expiredLock() throws Exception {
        create("locks", "share.record.lock.duration.ms=1000");
        write("locks", "job");
        try (var slow = join("locks")) {
            var held = expect(slow, "job#1");
            configure("locks", "share.record.lock.duration.ms=60000");
            try (var other = join("locks")) {
                var taken = expect(other, "job#2");
                slow.acknowledge(held.get(0));
                check(slow.commitSync().values().iterator().next().isPresent(), "a record is accepted after its lock has expired");
                settle(other, taken, AcknowledgeType.ACCEPT);
            }
        }
        System.out.println("locks");
    }

    static void recordLimit() throws Exception {
        create("limited");
        for (String value : List.of("a", "b", "c")) {
            producer.send(new ProducerRecord<>("limited", value));
        }
        producer.flush();
        try (var consumer = join("limited", "share.acquire.mode=record_limit", "max.poll.records=2")) {
            settle(consumer, expect(consumer, "a#1", "b#1"), AcknowledgeType.ACCEPT);
            settle(consumer, expect(consumer, "c#1"), AcknowledgeType.ACCEPT);
        }
        System.out.println("limit");
    }

    static void transactions() throws Exception {
        create("committed", "share.isolation.level=read_committed");
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "transactional.id", "writer");
        try (var writer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer()); var consumer = join("committed")) {
            writer.initTransactions();
            writer.beginTransaction();
            writer.send(new ProducerRecord<>("committed", "aborted")).get();
            writer.abortTransaction();
            writer.beginTransaction();
            writer.send(new ProducerRecord<>("committed", "kept"));
            writer.commitTransaction();
            settle(consumer, expect(consumer, "kept#1"), AcknowledgeType.ACCEPT);
        }
        System.out.println("transactions");
    }

    /**
     * Releases some records once, so that accepted records lie behind open ones. A client may still hand out a record
     * from a dead leader after another client has accepted it. So a repetition counts when the broker confirms it.
     */
    static void work(Set<String> handled, Set<String> confirmed) {
        var consumer = join("queued", "max.poll.records=10");
        while (true) {
            List<ConsumerRecord<String, String>> accepted = new ArrayList<>();
            for (var record : consumer.poll(Duration.ofMillis(200))) {
                boolean isReleased = record.offset() % 7 == 0 && record.deliveryCount().get() == 1;
                consumer.acknowledge(record, isReleased ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT);
                if (!isReleased) {
                    accepted.add(record);
                }
            }
            for (Map.Entry<TopicIdPartition, Optional<KafkaException>> result : consumer.commitSync().entrySet()) {
                for (var record : accepted) {
                    if (record.partition() == result.getKey().partition() && result.getValue().isEmpty()) {
                        check(confirmed.add(record.value()), "record " + record.value() + " is delivered after its acknowledgement");
                    }
                }
            }
            accepted.forEach(record -> handled.add(record.value()));
        }
    }

    static void rounds(Path enough) throws Exception {
        configure("queued");
        Set<String> handled = ConcurrentHashMap.newKeySet();
        Set<String> confirmed = ConcurrentHashMap.newKeySet();
        for (int n = 0; n < 4; n++) {
            new Thread(() -> work(handled, confirmed)).start();
        }
        int written = 0;
        while (!Files.exists(enough)) {
            for (int n = 0; n < 60; n++) {
                producer.send(new ProducerRecord<>("queued", n % 3, null, "" + written++),
                    (metadata, error) -> check(error == null, "a record is refused: " + error));
                Thread.sleep(5);
            }
            int count = written;
            await("all of " + count + " records", () -> handled.size() == count);
            System.out.println("round");
        }
        awaitNoLag("queued");
        check(confirmed.size() > written / 2, "only " + confirmed.size() + " of " + written + " acknowledgements are confirmed");
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        brokers = args[0];
        Map<String, Object> config = Map.of("bootstrap.servers", brokers);
        admin = Admin.create(config);
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        if (args[1].equals("features")) {
            acknowledgements();
            expiredLock();
            recordLimit();
            transactions();
        } else {
            rounds(Path.of(args[2]));
        }
        System.exit(0);
    }
}
