import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.PrintStream;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;

/**
 * Runs many command lines of Kafka's tools in one Java machine, since a start takes longer than most of them. Reads on
 * standard input, a line each: main class, what is typed, arguments, with a unit separator between them and record
 * separators for the line ends in what is typed. Answers with code, standard output and standard error of each, the
 * same way, and a group separator behind.
 */
public class CommandLines {
    static final String UNIT = "\u001f";

    /** Thrown where a program would end. */
    static class Ended extends Error {
        Ended() {
            super("ended", null, false, false);
        }
    }

    /** What a program has written until it ended. Tools keep the stream that they found first. */
    static class Written extends OutputStream {
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();

        @Override
        public synchronized void write(int b) {
            if (code == null) {
                bytes.write(b);
            }
        }

        synchronized String take() {
            String text = new String(bytes.toByteArray(), StandardCharsets.UTF_8);
            bytes = new ByteArrayOutputStream();
            return text;
        }
    }

    /** Of the first end: tools catch what is thrown here, and end once more. */
    static volatile Integer code;

    static Object end(int status) {
        if (code == null) {
            code = status;
        }
        throw new Ended();
    }

    /** Calls a setter of Kafka's class Exit, which 4.4 has in another package. */
    static void setInExit(String name, InvocationHandler handler) throws Exception {
        Class<?> exit;
        try {
            exit = Class.forName("org.apache.kafka.common.utils.internals.Exit");
        } catch (ClassNotFoundException e) {
            exit = Class.forName("org.apache.kafka.common.utils.Exit");
        }
        Method setter = Arrays.stream(exit.getMethods()).filter(method -> method.getName().equals(name)).findAny().get();
        setter.invoke(null, Proxy.newProxyInstance(exit.getClassLoader(), setter.getParameterTypes(), handler));
    }

    public static void main(String[] none) throws Exception {
        // before the first logger is made
        System.setProperty("peer.log", "OFF");
        setInExit("setExitProcedure", (proxy, method, args) -> end((int) args[0]));
        setInExit("setHaltProcedure", (proxy, method, args) -> end((int) args[0]));
        setInExit("setShutdownHookAdder", (proxy, method, args) -> null);
        PrintStream answers = System.out;
        InputStream typed = System.in;
        Written out = new Written();
        Written err = new Written();
        System.setOut(new PrintStream(out, true));
        System.setErr(new PrintStream(err, true));
        for (String line : new String(typed.readAllBytes(), StandardCharsets.UTF_8).split("\n")) {
            String[] parts = line.split(UNIT, -1);
            byte[] input = parts[1].replace('\u001e', '\n').getBytes(StandardCharsets.UTF_8);
            System.setIn(new ByteArrayInputStream(input));
            code = null;
            try {
                Object args = Arrays.copyOfRange(parts, 2, parts.length);
                Class.forName(parts[0]).getMethod("main", String[].class).invoke(null, args);
            } catch (InvocationTargetException e) {
                if (code == null) {
                    e.getCause().printStackTrace();
                    code = 1;
                }
            }
            String said = (code == null ? 0 : code) + UNIT + out.take() + UNIT + err.take() + "\u001d";
            answers.write(said.getBytes(StandardCharsets.UTF_8));
        }
        answers.flush();
        Runtime.getRuntime().halt(0);
    }
}
