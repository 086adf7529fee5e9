import com.alibaba.cloud.nacos.parser.NacosDataParserHandler;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.core.env.PropertySource;

/**
 * Loads configs as a Spring Cloud Alibaba application does, which uses Spring Boot's loaders for
 * YAML and properties. For each line [format, text, reader], it prints the documents, or null.
 * With the reader "binder", the values in lists come from Spring's Binder.
 */
public class Loader {
    public static void main(String[] arguments) throws Exception {
        var output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
        // Spring logs to standard output.
        System.setOut(new PrintStream(OutputStream.nullOutputStream()));

        var json = new ObjectMapper();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            var request = json.readValue(line, String[].class);
            try {
                var documents = load(request[0], request[1], request[2].equals("binder"));
                output.println(json.writeValueAsString(documents));
            } catch (Exception rejected) {
                System.err.println(rejected);
                output.println("null");
            }
        }
    }

    /** Binds each list value by value, and as a whole, which fails at a gap in its indexes. */
    static void bindLists(PropertySource<?> source, Map<String, String> document) {
        var binder = new Binder(ConfigurationPropertySources.from(source));
        var itemTypes = new HashMap<ConfigurationPropertyName, Set<Class<?>>>();
        for (var entry : document.entrySet()) {
            var name = ConfigurationPropertyName.adapt(entry.getKey(), '.');
            for (int at = 1; at < name.getNumberOfElements(); at++) {
                if (!name.isNumericIndex(at) || entry.getValue().isEmpty()) {
                    continue;
                }

                // Larger numbers are the keys of a map, as in `codes[404]`.
                if (name.getElement(at, ConfigurationPropertyName.Form.UNIFORM).length() < 3) {
                    var types = itemTypes.computeIfAbsent(name.chop(at), list -> new HashSet<>());
                    types.add(at + 1 == name.getNumberOfElements() ? String.class : Map.class);
                }
                entry.setValue(binder.bind(name, Bindable.of(String.class)).get());
            }
        }

        // A list of both texts and maps needs an application's own converter.
        itemTypes.values().removeIf(types -> types.size() > 1);
        itemTypes.forEach(
                (list, types) -> binder.bind(list, Bindable.listOf(types.iterator().next())).get());
    }

    static List<Map<String, String>> load(String format, String text, boolean binds)
            throws Exception {
        var documents = new ArrayList<Map<String, String>>();
        for (var source : NacosDataParserHandler.getInstance().parseNacosData("a", text, format)) {
            var document = new LinkedHashMap<String, String>();
            for (var name : ((EnumerablePropertySource<?>) source).getPropertyNames()) {
                // Releases of Spring Boot differ in how they represent empty collections.
                var value = source.getProperty(name);
                if (!(value instanceof Map)) {
                    document.put(name, value == null || value instanceof List ? "" : value.toString());
                }
            }
            if (binds) {
                bindLists(source, document);
            }
            documents.add(document);
        }
        return documents;
    }
}
