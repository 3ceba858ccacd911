import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.tools.ProducerPerformance;

/**
 * Runs Apache's kafka-producer-perf-test again and again in one JVM, so that the load is as warm as the brokers.
 *
 * <p>Each line of the input is a run: SERVER TOPIC RECORDS BYTES RATE. A rate of -1 is full speed. With any other rate, a consumer
 * reads the records. The output of a run ends with the line "done".
 */
public class Tools {
    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ");
            var run = new Run(words[0], words[1], Integer.parseInt(words[2]), words[3], Integer.parseInt(words[4]));
            if (run.rate() < 0) {
                run.produce();
            } else {
                run.produceAndConsume();
            }
            System.out.println("done");
        }
    }

    record Run(String server, String topic, int records, String bytes, int rate) {
        private static final Duration MAX_TIME = Duration.ofMinutes(2);

        void produce() throws Exception {
            ProducerPerformance.main(new String[] {
                "--topic", topic, "--num-records", String.valueOf(records), "--record-size", bytes,
                "--throughput", String.valueOf(rate), "--producer-props", "bootstrap.servers=" + server
            });
        }

        /** Prints the times from the records' timestamps to their arrival at a consumer with Apache's defaults. */
        void produceAndConsume() throws Exception {
            Map<String, Object> settings = Map.of("bootstrap.servers", server);
            try (var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                List<TopicPartition> partitions =
                    consumer.partitionsFor(topic).stream().map(info -> new TopicPartition(topic, info.partition())).toList();
                consumer.assign(partitions);
                consumer.seekToEnd(partitions);
                partitions.forEach(consumer::position);

                var producer = new FutureTask<Void>(() -> {
                    produce();
                    return null;
                });
                Thread.ofPlatform().daemon().start(producer);
                long[] delays = readDelays(consumer);
                producer.get();

                // The records of the first second wait for the new producer's connections and its id.
                long[] steady = Arrays.stream(delays).skip(Math.min(rate, records / 2)).sorted().toArray();
                System.out.printf(
                    "%d records consumed, %d ms 50th, %d ms 99th, %d ms 99.9th%n",
                    records, percentile(steady, 0.5), percentile(steady, 0.99), percentile(steady, 0.999));
            }
        }

        private long[] readDelays(KafkaConsumer<byte[], byte[]> consumer) {
            long deadline = System.nanoTime() + MAX_TIME.toNanos();
            long[] delays = new long[records];
            int count = 0;
            while (count < records) {
                if (System.nanoTime() - deadline > 0) {
                    throw new IllegalStateException("Only " + count + " of " + records + " records have arrived");
                }

                var arrived = consumer.poll(Duration.ofSeconds(1));
                long now = System.currentTimeMillis();
                for (var record : arrived) {
                    delays[count++] = now - record.timestamp();
                }
            }
            return delays;
        }

        private static long percentile(long[] sorted, double share) {
            return sorted[(int) Math.round((sorted.length - 1) * share)];
        }
    }
}
