import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConsumerGroupDescription;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.SubscriptionPattern;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.GroupState;
import org.apache.kafka.common.GroupType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.UnreleasedInstanceIdException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Consumers with group.protocol=consumer. The program fails if a partition has two owners, if a member loses its
 * partitions, or if a group skips or repeats a record.
 *
 * `BOOTSTRAP features` tries the assignors, a static member, a pattern and transactions.
 * `BOOTSTRAP roll` changes the protocol of a group's members one by one, and back.
 * `BOOTSTRAP rounds FILE` moves the six partitions of `consumed` between members, until the file exists.
 */
public class Consumers {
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

    /** The owners of partitions, and the next offset of each, as the members have seen them. */
    static class Group {
        final String id;
        final Map<TopicPartition, Member> owners = new ConcurrentHashMap<>();
        final Map<TopicPartition, Long> next = new ConcurrentHashMap<>();

        Group(String id) {
            this.id = id;
        }

        Member join(String topic, String... settings) {
            Member member = new Member(this, settings);
            member.consumer.subscribe(List.of(topic), member);
            member.start();
            return member;
        }

        ConsumerGroupDescription describe() throws Exception {
            return admin.describeConsumerGroups(List.of(id)).all().get().get(id);
        }

        void awaitEach(int count, Member... members) throws Exception {
            for (Member member : members) {
                await("a member of " + id + " to own " + count + " partitions", () -> member.owned().size() == count);
            }
        }

        void awaitRead(Map<TopicPartition, Long> ends) throws Exception {
            for (TopicPartition partition : ends.keySet()) {
                long end = ends.get(partition);
                await(id + " to read " + partition + " up to " + end, () -> next.getOrDefault(partition, 0L) >= end);
            }
        }
    }

    /** A consumer with a thread of its own. It commits before it gives up a partition. */
    static class Member extends Thread implements ConsumerRebalanceListener {
        final Group group;
        final KafkaConsumer<String, String> consumer;
        final ConcurrentLinkedQueue<Runnable> tasks = new ConcurrentLinkedQueue<>();
        final AtomicInteger revoked = new AtomicInteger();
        volatile boolean commits = true;
        boolean isClosing;

        Member(Group group, String... settings) {
            this.group = group;
            Map<String, Object> config = new HashMap<>(Map.of(
                "bootstrap.servers", brokers, "group.id", group.id, "group.protocol", "consumer",
                "enable.auto.commit", false, "auto.offset.reset", "earliest", "allow.auto.create.topics", false));
            for (String setting : settings) {
                config.put(setting.split("=")[0], setting.split("=")[1]);
            }
            consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        }

        Set<TopicPartition> owned() {
            return group.owners.keySet().stream().filter(p -> group.owners.get(p) == this).collect(Collectors.toSet());
        }

        @Override
        public void run() {
            while (!isClosing) {
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                    TopicPartition partition = new TopicPartition(record.topic(), record.partition());
                    check(group.owners.get(partition) == this, "a member reads " + partition + " and does not own it");
                    long next = group.next.getOrDefault(partition, 0L);
                    check(record.offset() == next, partition + " continues at " + record.offset() + ", not at " + next);
                    group.next.put(partition, next + 1);
                }
                Runnable task = tasks.poll();
                if (task != null) {
                    task.run();
                }
            }
            consumer.close();
        }

        /** Runs a task in the member's thread. */
        <T> T call(Callable<T> task) throws Exception {
            FutureTask<T> future = new FutureTask<>(task);
            tasks.add(future);
            return future.get();
        }

        void subscribe(String topic) throws Exception {
            call(() -> {
                consumer.subscribe(List.of(topic), this);
                return null;
            });
        }

        /** A classic member cannot commit while it joins again. */
        void end() throws Exception {
            await("the last commit", () -> call(() -> {
                try {
                    commit(owned());
                    isClosing = true;
                } catch (RebalanceInProgressException e) {
                    isClosing = false;
                }
                return isClosing;
            }));
            join();
        }

        Map<TopicPartition, OffsetAndMetadata> offsets(Collection<TopicPartition> partitions) {
            return partitions.stream().collect(Collectors.toMap(p -> p, p -> new OffsetAndMetadata(group.next.getOrDefault(p, 0L))));
        }

        void commit(Collection<TopicPartition> partitions) {
            if (commits && !isClosing) {
                consumer.commitSync(offsets(partitions));
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            for (TopicPartition partition : partitions) {
                check(group.owners.putIfAbsent(partition, this) == null, partition + " has two owners");
            }
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            try {
                commit(partitions);
            } catch (RuntimeException e) {
                fail(e);
            }
            revoked.addAndGet(partitions.size());
            partitions.forEach(group.owners::remove);
        }

        @Override
        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            check(isClosing, "a member of " + group.id + " has lost " + partitions);
            partitions.forEach(group.owners::remove);
        }
    }

    static void create(String topic, int partitions) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1))).all().get();
    }

    /** Writes to each partition, and returns their ends. */
    static Map<TopicPartition, Long> write(String topic, int partitions) throws Exception {
        Map<TopicPartition, Long> ends = new ConcurrentHashMap<>();
        for (int n = 0; n < 3 * partitions; n++) {
            producer.send(new ProducerRecord<>(topic, n % partitions, null, "value"), (written, error) -> {
                check(error == null, "a record is refused: " + error);
                ends.merge(new TopicPartition(topic, written.partition()), written.offset() + 1, Math::max);
            });
        }
        producer.flush();
        return ends;
    }

    static void assignor(String name) throws Exception {
        Group group = new Group(name);
        List<String> topics = List.of(name + "-a", name + "-b");
        List<Member> members = new ArrayList<>();
        for (String topic : topics) {
            create(topic, 3);
        }
        for (int n = 0; n < 2; n++) {
            Member member = new Member(group, "group.remote.assignor=" + name);
            member.consumer.subscribe(topics, member);
            member.start();
            members.add(member);
            await("the partitions to be shared", () -> group.owners.size() == 6 && member.owned().size() >= 2
                && group.describe().groupState() == GroupState.STABLE);
            for (String topic : topics) {
                group.awaitRead(write(topic, 3));
            }
        }
        Member first = members.get(0);
        Member second = members.get(1);
        check(first.revoked.get() == second.owned().size(), "the first member gave up more than the second got");
        check(group.describe().partitionAssignor().equals(name), "described as " + group.describe());
        if (name.equals("uniform")) {
            group.awaitEach(3, first, second);
        } else {
            for (int n = 0; n < 3; n++) {
                Member ofA = group.owners.get(new TopicPartition(topics.get(0), n));
                check(ofA == group.owners.get(new TopicPartition(topics.get(1), n)), "partition " + n + " has two readers");
            }
        }
        first.end();
        group.awaitEach(6, second);
        group.awaitRead(write(topics.get(0), 3));
        second.end();
        System.out.println(name);
    }

    static void staticMember() throws Exception {
        create("static", 4);
        Group group = new Group("static");
        Member stays = group.join("static", "group.instance.id=stays");
        group.awaitEach(4, stays);
        Member goes = group.join("static", "group.instance.id=goes");
        group.awaitEach(2, stays, goes);
        group.awaitRead(write("static", 4));
        try (KafkaConsumer<String, String> twin = new Member(group, "group.instance.id=goes").consumer) {
            twin.subscribe(List.of("static"));
            twin.poll(Duration.ofSeconds(100));
            check(false, "a second member with a live instance id is accepted");
        } catch (UnreleasedInstanceIdException expected) {
            check(goes.revoked.get() == 0, "the refused member took partitions");
        }
        Set<TopicPartition> before = goes.owned();
        goes.end();
        Map<TopicPartition, Long> ends = write("static", 4);
        Member back = group.join("static", "group.instance.id=goes");
        group.awaitRead(ends);
        check(back.owned().equals(before), "the member had " + before + " and has " + back.owned());
        check(stays.revoked.get() == 2 && stays.owned().size() == 2, "the other member's partitions have changed");
        stays.end();
        back.end();
        System.out.println("static");
    }

    static void pattern() throws Exception {
        for (String topic : List.of("log-1", "log-1x", "xlog-1")) {
            create(topic, 1);
        }
        Group group = new Group("pattern");
        Member member = new Member(group);
        member.consumer.subscribe(new SubscriptionPattern("log-\\d+"), member);
        member.start();
        group.awaitRead(write("log-1", 1));
        create("log-22", 1);
        group.awaitRead(write("log-22", 1));
        admin.createPartitions(Map.of("log-1", NewPartitions.increaseTo(2))).all().get();
        group.awaitEach(3, member);
        check(member.owned().stream().noneMatch(p -> p.topic().contains("x")), "the pattern matches " + member.owned());
        member.end();
        System.out.println("pattern");
    }

    static void transactions() throws Exception {
        create("copied", 2);
        Group group = new Group("transactions");
        Member first = group.join("copied");
        first.commits = false;
        group.awaitEach(2, first);
        Map<String, Object> config = Map.of("bootstrap.servers", brokers, "transactional.id", "copier");
        try (KafkaProducer<String, String> copier = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            copier.initTransactions();
            ConsumerGroupMetadata alone = first.call(first.consumer::groupMetadata);
            Consumer<Collection<TopicPartition>> send = partitions -> {
                copier.beginTransaction();
                copier.sendOffsetsToTransaction(first.offsets(partitions), alone);
            };
            Set<TopicPartition> both = first.owned();
            group.awaitRead(write("copied", 2));
            send.accept(both);
            copier.abortTransaction();
            check(first.call(() -> first.consumer.committed(both)).values().stream().allMatch(offset -> offset == null),
                "an aborted transaction has committed offsets");
            send.accept(both);
            copier.commitTransaction();

            // The second member must continue at the offset of that transaction.
            Member second = group.join("copied");
            group.awaitEach(1, first, second);
            group.awaitRead(write("copied", 2));
            Set<TopicPartition> kept = first.owned();
            send.accept(kept);
            copier.commitTransaction();
            check(first.call(() -> first.consumer.committed(kept)).values().iterator().next().offset() == 6,
                "the commit with the previous epoch is missing");
            try {
                send.accept(second.owned());
                check(false, "the former owner of a partition commits for it");
            } catch (CommitFailedException expected) {
                copier.abortTransaction();
            }
            second.end();
        }
        first.end();
        System.out.println("transactions");
    }

    /** Writes to six partitions for as long as the program runs. */
    static void writeInBackground(String topic) {
        Thread writer = new Thread(() -> {
            try {
                while (true) {
                    write(topic, 6);
                    Thread.sleep(100);
                }
            } catch (Exception e) {
                fail(e);
            }
        });
        writer.start();
    }

    static void roll(String assignor) throws Exception {
        Group group = new Group(assignor);
        String[] classic = {"group.protocol=classic", "heartbeat.interval.ms=200",
            "partition.assignment.strategy=org.apache.kafka.clients.consumer." + assignor};
        List<Member> members = new ArrayList<>();
        Callable<Void> settle = () -> {
            await("an even and stable group", () -> members.stream().allMatch(m -> m.owned().size() == 6 / members.size())
                && group.describe().groupState() == GroupState.STABLE);
            group.awaitRead(write("rolled", 6));
            return null;
        };
        for (int n = 0; n < 2; n++) {
            members.add(group.join("rolled", classic));
            settle.call();
        }
        for (int n = 0; n < 4; n++) {
            members.add(n < 2 ? group.join("rolled") : group.join("rolled", classic));
            settle.call();
            members.remove(0).end();
            if (n == 3) {
                // Our coordinator converts the group with a later heartbeat, so a stable group may still have the former type.
                await("the group to become classic", () -> group.describe().type() == GroupType.CLASSIC);
            }
            settle.call();
            GroupType type = group.describe().type();
            check(type == (n < 3 ? GroupType.CONSUMER : GroupType.CLASSIC), "after " + (n + 1) + " changes the group is " + type);
        }
        members.remove(0).end();
        settle.call();
        members.remove(0).end();
        System.out.println(assignor);
    }

    static void rounds(Path enough) throws Exception {
        Group group = new Group("rounds");
        Member[] steady = {group.join("consumed"), group.join("consumed")};
        Member moving = group.join("consumed");
        writeInBackground("consumed");
        while (!Files.exists(enough)) {
            moving.subscribe("consumed");
            group.awaitEach(2, moving, steady[0], steady[1]);
            group.awaitRead(write("consumed", 6));
            moving.subscribe("missing");
            group.awaitEach(3, steady);
            group.awaitRead(write("consumed", 6));
            System.out.println("round");
        }
    }

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        brokers = args[0];
        Map<String, Object> config = Map.of("bootstrap.servers", brokers);
        admin = Admin.create(config);
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        switch (args[1]) {
            case "features" -> {
                assignor("uniform");
                assignor("range");
                staticMember();
                pattern();
                transactions();
            }
            case "roll" -> {
                create("rolled", 6);
                writeInBackground("rolled");
                roll("RangeAssignor");
                roll("CooperativeStickyAssignor");
            }
            default -> rounds(Path.of(args[2]));
        }
        System.exit(0);
    }
}
