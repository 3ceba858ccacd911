// Registers the beans of a file with lines BEAN|ATTRIBUTE|VALUE|VALUE. A second file has the number of the column in use.
import java.lang.management.ManagementFactory;
import java.nio.file.*;
import java.util.*;
import javax.management.*;

public class Beans implements DynamicMBean {
    static Path column;
    final Map<String, String[]> rows = new LinkedHashMap<>();

    public static void main(String[] args) throws Exception {
        column = Paths.get(args[1]);
        Map<String, Beans> beans = new LinkedHashMap<>();
        for (String line : Files.readAllLines(Paths.get(args[0]))) {
            String[] row = line.split("\\|");
            beans.computeIfAbsent(row[0], name -> new Beans()).rows.put(row[1], row);
        }
        for (String name : beans.keySet()) {
            ManagementFactory.getPlatformMBeanServer().registerMBean(beans.get(name), new ObjectName(name));
        }
        System.out.println("registered");
        Thread.currentThread().join();
    }

    public Object getAttribute(String name) {
        String text;
        try {
            text = rows.get(name)[Integer.parseInt(Files.readAllLines(column).get(0))];
        } catch (java.io.IOException e) {
            throw new IllegalStateException(e);
        }
        if (text.matches("-?\\d+")) return Long.valueOf(text);
        if (text.matches("NaN|\\d.*")) return Double.valueOf(text);
        if (text.matches("true|false")) return Boolean.valueOf(text);
        return text;
    }

    public AttributeList getAttributes(String[] names) {
        AttributeList all = new AttributeList();
        for (String name : names) all.add(new Attribute(name, getAttribute(name)));
        return all;
    }

    public MBeanInfo getMBeanInfo() {
        MBeanAttributeInfo[] all = rows.keySet().stream()
            .map(name -> new MBeanAttributeInfo(name, "java.lang.Object", name, true, false, false))
            .toArray(MBeanAttributeInfo[]::new);
        return new MBeanInfo("Beans", "", all, null, null, null);
    }

    public void setAttribute(Attribute attribute) {}

    public AttributeList setAttributes(AttributeList attributes) { return null; }

    public Object invoke(String action, Object[] values, String[] types) { return null; }
}
