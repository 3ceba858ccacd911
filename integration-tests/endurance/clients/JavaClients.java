// Idempotent producers, transactional producers and members of groups, with Java's client. The arguments are the brokers, and further
// settings of the consumers as KEY=VALUE. The program prints the events that ledger.py describes. events.py describes its variables.

import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

public class JavaClients {
    static final int COPIES = Integer.parseInt(System.getenv().getOrDefault("CLIENT_COPIES", "3"));
    static final int SLOWDOWN = Integer.parseInt(System.getenv().getOrDefault("CLIENT_SLOWDOWN", "1"));
    static final int FIRST_NUMBER = Integer.parseInt(System.getenv().getOrDefault("CLIENT_FIRST_NUMBER", "1"));
    static final int PARTITIONS = 3;
    static final int RECORD_INTERVAL_MS = 600 * SLOWDOWN;
    static final int TRANSACTION_INTERVAL_MS = 1200 * SLOWDOWN;
    static final int COMMIT_INTERVAL_MS = 500 * SLOWDOWN;
    static final int ABORT_EVERY = 5;
    // The other member of group-2 is librdkafka's.
    static final List<String> GROUPS = List.of("group-1", "group-1", "group-2");

    static String brokers;
    static final Map<String, Object> consumerSettings = new HashMap<>();
    static volatile boolean isStopping;

    interface Client {
        void run(String name) throws Exception;
    }

    static String quote(Object text) {
        return '"' + text.toString().replaceAll("[\"\\\\\\p{Cntrl}]", " ") + '"';
    }

    // On Linux, nanoTime reads the same clock as Python's time.monotonic.
    static void emit(String event, String client, String fields) {
        System.out.println("{\"at\":" + System.nanoTime() / 1e9 + field("event", event) + field("client", client) + fields + "}");
    }

    static String field(String name, Object value) {
        return "," + quote(name) + ":" + quote(value);
    }

    static String recordsField(List<String> records) {
        return records.stream().map(JavaClients::quote).collect(Collectors.joining(",", ",\"records\":[", "]"));
    }

    static Map<String, Object> settings(String name, Map<String, Object> own) {
        var all = new HashMap<>(own);
        all.putAll(Map.of("bootstrap.servers", brokers, "client.id", name, "enable.metrics.push", false));
        return all;
    }

    static KafkaProducer<String, String> createProducer(String name, Map<String, Object> own) {
        var all = settings(name, own);
        // This is librdkafka's default. No plan takes the cluster away for so long.
        all.putAll(Map.of("delivery.timeout.ms", 300_000, "max.block.ms", 300_000, "enable.idempotence", true));
        return new KafkaProducer<>(all, new StringSerializer(), new StringSerializer());
    }

    static void produce(String name, int partition) throws InterruptedException {
        int number = FIRST_NUMBER - 1;
        while (!isStopping) {
            try (var producer = createProducer(name, Map.of())) {
                while (!isStopping) {
                    Thread.sleep(RECORD_INTERVAL_MS);
                    String record = name + "/" + ++number + "/" + partition;
                    producer.send(new ProducerRecord<>("idempotent", partition, null, record), (metadata, error) -> {
                        if (error != null) {
                            emit("fatal", name, field("error", error));
                        } else {
                            emit("acknowledged", name, recordsField(List.of(record)));
                            emit("served", name, field("service", "idempotent producers"));
                        }
                    });
                }
            } catch (KafkaException error) {
                emit("fatal", name, field("error", error));
            }
        }
    }

    static void retry(Runnable call) {
        while (true) {
            try {
                call.run();
                return;
            } catch (TimeoutException error) {
                System.err.println("retrying: " + error);
            }
        }
    }

    static void runTransaction(KafkaProducer<String, String> producer, String name, int number) {
        var records = new ArrayList<String>();
        for (int partition = 0; partition < PARTITIONS; partition++) records.add(name + "/" + number + "/" + partition);
        emit("begun", name, recordsField(records));
        producer.beginTransaction();
        try {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                producer.send(new ProducerRecord<>("transactional", partition, null, records.get(partition)));
            }
            if (number % ABORT_EVERY != 0) {
                retry(producer::commitTransaction);
                emit("acknowledged", name, recordsField(records));
                emit("served", name, field("service", "transactions"));
                return;
            }
            producer.flush();
            emit("served", name, field("service", "transactions"));
        } catch (KafkaException error) {
            // After a fatal error the abort fails too.
            System.err.println(name + " aborts: " + error);
        }
        retry(producer::abortTransaction);
        emit("aborted", name, recordsField(records));
    }

    static void transact(String name) throws InterruptedException {
        int number = FIRST_NUMBER - 1;
        while (!isStopping) {
            try (var producer = createProducer(name, Map.of("transactional.id", name, "transaction.timeout.ms", 120_000))) {
                retry(producer::initTransactions);
                while (!isStopping) {
                    Thread.sleep(TRANSACTION_INTERVAL_MS);
                    runTransaction(producer, name, ++number);
                }
            } catch (KafkaException | IllegalStateException error) {
                emit("fatal", name, field("error", error + ", caused by " + error.getCause()));
                Thread.sleep(TRANSACTION_INTERVAL_MS);
            }
        }
    }

    static void consume(String name, String group) throws InterruptedException {
        Map<String, Object> own = Map.of(
                "group.id", group,
                "auto.offset.reset", "earliest",
                "enable.auto.commit", false,
                "isolation.level", "read_committed",
                "max.poll.records", 10_000);
        var all = settings(name, own);
        all.putAll(consumerSettings);
        var consumer = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        consumer.subscribe(List.of("idempotent", "transactional"));
        while (true) {
            Thread.sleep(COMMIT_INTERVAL_MS);
            var records = new ArrayList<String>();
            try {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> records.add(record.value()));
            } catch (KafkaException error) {
                emit("fatal", name, field("error", error));
            }
            if (records.isEmpty()) continue;
            emit("read", name, field("group", group) + recordsField(records));
            try {
                consumer.commitSync();
                emit("served", name, field("service", "groups"));
            } catch (KafkaException error) {
                System.err.println(name + " cannot commit: " + error);
            }
        }
    }

    static Thread start(String name, Client client) {
        emit("started", name, "");
        return run(name, client);
    }

    // An unexpected exception ends the program, so no client is missing unnoticed.
    static Thread run(String name, Client client) {
        var thread = new Thread(() -> {
            try {
                client.run(name);
            } catch (Throwable error) {
                error.printStackTrace();
                Runtime.getRuntime().halt(1);
            }
        });
        thread.start();
        return thread;
    }

    public static void main(String[] arguments) throws Exception {
        brokers = arguments[0];
        for (int n = 1; n < arguments.length; n++) consumerSettings.put(arguments[n].split("=")[0], arguments[n].split("=")[1]);
        var producers = new ArrayList<Thread>();
        for (int n = 0; n < COPIES; n++) {
            int number = n;
            producers.add(start("java-idempotent-" + number, name -> produce(name, number)));
            producers.add(start("java-transactional-" + number, JavaClients::transact));
            start("java-member-" + number, name -> consume(name, GROUPS.get(number)));
        }
        emit("ready", "java", "");
        System.in.readAllBytes();
        isStopping = true;
        for (Thread producer : producers) producer.join();
        emit("finished", "java", "");
    }
}
