import com.alibaba.cloud.nacos.parser.NacosDataParserHandler;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.OutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.core.env.EnumerablePropertySource;

/**
 * Loads configs as a Spring Cloud Alibaba application does, which uses Spring Boot's loaders for
 * YAML and properties. For each line [format, text], it prints the documents, or null.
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
                output.println(json.writeValueAsString(load(request[0], request[1])));
            } catch (Exception rejected) {
                output.println("null");
            }
        }
    }

    static List<Map<String, String>> load(String format, String text) throws Exception {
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
            documents.add(document);
        }
        return documents;
    }
}
