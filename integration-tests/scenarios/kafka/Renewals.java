import java.io.Reader;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.util.ArrayList;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.FutureTask;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

/**
 * `TOPIC FILE...`: produces with the settings of each file until the client has logged in again twice, and prints a line for
 * each: the number of connections that it has lost, or the name of the exception.
 */
public class Renewals {
    public static void main(String[] args) throws Exception {
        List<FutureTask<String>> tasks = new ArrayList<>();
        for (int i = 1; i < args.length; i++) {
            String file = args[i];
            FutureTask<String> task = new FutureTask<>(() -> produce(args[0], file));
            tasks.add(task);
            new Thread(task).start();
        }
        for (FutureTask<String> task : tasks) {
            System.out.println(task.get());
        }
    }

    static String produce(String topic, String file) throws Exception {
        Properties config = new Properties();
        try (Reader text = Files.newBufferedReader(Paths.get(file))) {
            config.load(text);
        }
        config.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        config.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(config)) {
            while (metric(producer, "successful-reauthentication-total") < 2) {
                producer.send(new ProducerRecord<>(topic, "record")).get();
                Thread.sleep(50);
            }
            return "lost " + metric(producer, "connection-close-total");
        } catch (java.util.concurrent.ExecutionException error) {
            return error.getCause().getClass().getSimpleName();
        }
    }

    static long metric(KafkaProducer<String, String> producer, String name) {
        return producer.metrics().values().stream()
            .filter(metric -> metric.metricName().name().equals(name))
            .mapToLong(metric -> ((Number) metric.metricValue()).longValue())
            .sum();
    }
}
