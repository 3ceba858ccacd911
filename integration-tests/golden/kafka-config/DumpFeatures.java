import org.apache.kafka.server.common.Feature;
import org.apache.kafka.server.common.MetadataVersion;

/** Prints the answers of kafka-storage.sh about each release and each level of a feature, after a line with the question. */
public class DumpFeatures {
    static void ask(String line) {
        System.out.println("$ " + line);
        kafka.tools.StorageTool.execute(line.split(" "), System.out);
    }

    public static void main(String[] args) {
        ask("version-mapping");
        ask("version-mapping --release-version 4.1");
        for (MetadataVersion version : MetadataVersion.VERSIONS) {
            if (version.isProduction() && version.isAtLeast(MetadataVersion.IBP_3_8_IV0)) {
                ask("version-mapping --release-version " + version.version());
            }
        }
        ask("feature-dependencies --feature metadata.version=21");
        for (Feature feature : Feature.PRODUCTION_FEATURES) {
            for (int level = 0; level <= feature.latestProduction(); level++) {
                ask("feature-dependencies --feature " + feature.featureName() + "=" + level);
            }
        }
    }
}
