// Prints the JDK's verdicts on chains of certificates. proto/security/tests/certificates runs it.
//
// The first line of the file is a P-256 key and its certificate. Each further line is a case: chain;trusted;CRLs, each a
// list of base64. Each line of the output has the verdict on a client and on a server ("+" or "-"), and the reasons.

import java.io.ByteArrayInputStream;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.security.*;
import java.security.cert.*;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.*;
import javax.net.ssl.*;

public class Verdicts extends X509ExtendedTrustManager {
    static CertificateFactory factory;
    static List<String> cases;
    static List<String> ofClients = new ArrayList<>(), ofServers = new ArrayList<>();

    public static void main(String[] arguments) throws Exception {
        if (Runtime.version().feature() != 17) throw new IllegalStateException("the verdicts are those of JDK 17");
        factory = CertificateFactory.getInstance("X.509");
        cases = new ArrayList<>(Files.readAllLines(Path.of(arguments[0])));
        shakeHands(cases.remove(0).split(";"));
        for (int i = 0; i < cases.size(); i++) {
            String client = ofClients.get(i), server = ofServers.get(i);
            String reasons = (client + " / " + server).replace('\n', ' ');
            System.out.println((client.isEmpty() ? "+" : "-") + (server.isEmpty() ? "+" : "-") + " " + reasons);
        }
    }

    // The trust manager takes its limits on algorithms from a running handshake, so all cases are judged inside one.
    static void shakeHands(String[] own) throws Exception {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        PrivateKey key = KeyFactory.getInstance("EC").generatePrivate(new PKCS8EncodedKeySpec(Base64.getDecoder().decode(own[0])));
        char[] password = "secret".toCharArray();
        store.setKeyEntry("own", key, password, certificates(own[1]));
        KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, password);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), new TrustManager[] {new Verdicts()}, null);
        SSLEngine client = context.createSSLEngine(), server = context.createSSLEngine();
        client.setUseClientMode(true);
        server.setUseClientMode(false);
        server.setNeedClientAuth(true);
        ByteBuffer toServer = ByteBuffer.allocate(1 << 17), toClient = ByteBuffer.allocate(1 << 17);
        for (int round = 0; round < 100 && ofClients.isEmpty(); round++) {
            step(client, toClient, toServer);
            step(server, toServer, toClient);
        }
    }

    static void step(SSLEngine engine, ByteBuffer in, ByteBuffer out) throws Exception {
        engine.wrap(ByteBuffer.allocate(0), out);
        engine.unwrap(in.flip(), ByteBuffer.allocate(1 << 17));
        in.compact();
        for (Runnable task; (task = engine.getDelegatedTask()) != null; ) task.run();
    }

    static List<ByteArrayInputStream> decode(String list) {
        return Arrays.stream(list.split(",")).filter(one -> !one.isEmpty())
            .map(one -> new ByteArrayInputStream(Base64.getDecoder().decode(one))).toList();
    }

    static X509Certificate[] certificates(String list) throws Exception {
        List<X509Certificate> all = new ArrayList<>();
        for (var der : decode(list)) all.add((X509Certificate) factory.generateCertificate(der));
        return all.toArray(new X509Certificate[0]);
    }

    static X509ExtendedTrustManager trustManager(String trusted, String lists) throws Exception {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        for (X509Certificate one : certificates(trusted)) store.setCertificateEntry("n" + store.size(), one);
        TrustManagerFactory managers = TrustManagerFactory.getInstance("PKIX");
        if (lists.isEmpty()) {
            managers.init(store);
        } else {
            List<CRL> crls = new ArrayList<>();
            for (var der : decode(lists)) crls.add(factory.generateCRL(der));
            PKIXBuilderParameters parameters = new PKIXBuilderParameters(store, new X509CertSelector());
            parameters.addCertStore(CertStore.getInstance("Collection", new CollectionCertStoreParameters(crls)));
            managers.init(new CertPathTrustManagerParameters(parameters));
        }
        return (X509ExtendedTrustManager) managers.getTrustManagers()[0];
    }

    static void judgeAll(String authType, SSLEngine engine, List<String> reasons) {
        for (String line : cases) {
            String[] parts = line.split(";", -1);
            try {
                X509ExtendedTrustManager manager = trustManager(parts[1], parts[2]);
                if (engine.getUseClientMode()) manager.checkServerTrusted(certificates(parts[0]), authType, engine);
                else manager.checkClientTrusted(certificates(parts[0]), authType, engine);
                reasons.add("");
            } catch (Exception refusal) {
                reasons.add(refusal.toString());
            }
        }
    }

    public void checkClientTrusted(X509Certificate[] chain, String authType, SSLEngine engine) { judgeAll(authType, engine, ofClients); }
    public void checkServerTrusted(X509Certificate[] chain, String authType, SSLEngine engine) { judgeAll(authType, engine, ofServers); }
    public X509Certificate[] getAcceptedIssuers() { return new X509Certificate[0]; }
    public void checkClientTrusted(X509Certificate[] chain, String authType) { throw new UnsupportedOperationException(); }
    public void checkServerTrusted(X509Certificate[] chain, String authType) { throw new UnsupportedOperationException(); }
    public void checkClientTrusted(X509Certificate[] chain, String authType, Socket socket) { throw new UnsupportedOperationException(); }
    public void checkServerTrusted(X509Certificate[] chain, String authType, Socket socket) { throw new UnsupportedOperationException(); }
}
