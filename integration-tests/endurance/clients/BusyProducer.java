// An idempotent producer that always has requests in flight, while an administrator moves the leader of its partition. The arguments
// are the brokers, a new topic, and the seconds of the run. The program prints the events that ledger.py describes.

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitionReassignment;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;

public class BusyProducer {
    static final String NAME = "java-busy";
    static final int RECORD_INTERVAL_MS = 2;
    static final int MOVE_INTERVAL_MS = 500;
    static final int POLL_INTERVAL_MS = 50;
    // A busy host makes the run longer, and not weaker.
    static final int MIN_MOVES = 20;
    // A move takes about a second. A stalled partition takes no record until its oldest one expires.
    static final int STALL_MS = 30_000;

    static volatile boolean isStopping;
    static final AtomicInteger sent = new AtomicInteger();
    static final AtomicInteger answered = new AtomicInteger();

    static void emitError(String event, Object error) {
        JavaClients.emit(event, NAME, JavaClients.field("error", error));
    }

    // Waits until a record that is sent from now on has an answer or has expired.
    static void awaitAnswer() throws InterruptedException {
        int earlier = sent.get();
        while (answered.get() <= earlier) Thread.sleep(POLL_INTERVAL_MS);
    }

    // Returns the number of moves.
    static int moveLeader(Admin admin, TopicPartition partition, List<Integer> replicas, int seconds) throws InterruptedException {
        // As Apache's, a leader that does not know the producer accepts any sequence number. So the first batch must precede all moves.
        awaitAnswer();

        int moves = 0;
        long end = System.nanoTime() + seconds * 1_000_000_000L;
        while (System.nanoTime() < end || moves < MIN_MOVES) {
            Thread.sleep(MOVE_INTERVAL_MS);
            Collections.rotate(replicas, -1);
            try {
                admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
                admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).all().get();
                moves++;
                // No broker commits a record if the leader always moves again before the slow follower has fetched.
                awaitAnswer();
            } catch (ExecutionException error) {
                System.err.println("the leader has not moved: " + error);
            }
        }
        return moves;
    }

    static void produce(String brokers, TopicPartition partition, AtomicInteger acknowledged) throws InterruptedException {
        // With fresh metadata, the producer often learns of a new leader before it has the former leader's answers.
        Map<String, Object> settings = Map.of(
                "bootstrap.servers", brokers,
                "client.id", NAME,
                "enable.metrics.push", false,
                "metadata.max.age.ms", 20,
                "retry.backoff.ms", 20,
                "request.timeout.ms", STALL_MS / 2,
                "delivery.timeout.ms", STALL_MS);
        var failures = new AtomicInteger();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            while (!isStopping) {
                Thread.sleep(RECORD_INTERVAL_MS);
                sent.incrementAndGet();
                producer.send(new ProducerRecord<>(partition.topic(), partition.partition(), null, NAME), (metadata, error) -> {
                    answered.incrementAndGet();
                    if (error == null) {
                        acknowledged.incrementAndGet();
                    } else if (failures.getAndIncrement() == 0) {
                        emitError("stalled", error);
                    }
                });
            }
        }
        if (failures.get() > 0) acknowledged.set(-1);
    }

    public static void main(String[] arguments) throws Exception {
        var partition = new TopicPartition(arguments[1], 0);
        var replicas = new ArrayList<>(List.of(1, 2, 3));
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", arguments[0]))) {
            admin.createTopics(List.of(new NewTopic(partition.topic(), Map.of(0, replicas)))).all().get();

            var acknowledged = new AtomicInteger();
            var producer = JavaClients.run(NAME, name -> produce(arguments[0], partition, acknowledged));
            int moves = moveLeader(admin, partition, replicas, Integer.parseInt(arguments[2]));
            isStopping = true;
            producer.join();

            // After a stall it is unknown which records the log has.
            long end = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset();
            if (acknowledged.get() >= 0 && end != acknowledged.get()) {
                throw new IllegalStateException(acknowledged + " records were acknowledged, and the log has " + end);
            }
            JavaClients.emit("finished", NAME, JavaClients.field("moves", moves) + JavaClients.field("sent", end));
        }
        System.in.readAllBytes();
    }
}
