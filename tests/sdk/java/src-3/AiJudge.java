import com.alibaba.nacos.api.ai.AiFactory;
import com.alibaba.nacos.api.ai.AiService;
import com.alibaba.nacos.api.ai.listener.AbstractNacosAgentCardListener;
import com.alibaba.nacos.api.ai.listener.AbstractNacosMcpServerListener;
import com.alibaba.nacos.api.ai.listener.NacosAgentCardEvent;
import com.alibaba.nacos.api.ai.listener.NacosMcpServerEvent;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Comparator;
import java.util.List;
import java.util.Properties;
import java.util.zip.ZipEntry;
import java.util.zip.ZipInputStream;

/** Calls any method of AiService by its name. */
final class AiJudge implements Operations {
    private static final ObjectMapper JSON = new ObjectMapper();

    private AiService service;

    @Override
    public JsonNode carryOut(JsonNode request) throws Exception {
        if (request.path("op").asText().equals("connect_ai")) {
            Properties settings = Judge.settings(request);
            // Subscriptions poll, by default every 10 s.
            for (String type : List.of("McpServer", "AgentCard", "Prompt")) {
                settings.setProperty("nacosAi" + type + "CacheUpdateInterval", "200");
            }
            service = AiFactory.createAiService(settings);
            return JSON.nullNode();
        }
        Object result = invoke(request.path("method").asText(), request.path("args"));
        return result instanceof byte[] ? unzip((byte[]) result) : JSON.valueToTree(result);
    }

    private Object invoke(String name, JsonNode given) throws Exception {
        int count = given.size() + (name.startsWith("subscribe") ? 1 : 0);
        // Of two overloads with the same number of parameters, the default method is the newer one.
        Method method = Arrays.stream(AiService.class.getMethods())
                .filter(each -> each.getName().equals(name) && each.getParameterCount() == count)
                .min(Comparator.comparing(Method::isDefault))
                .orElseThrow(UnsupportedOperationException::new);
        Object[] arguments = new Object[count];
        for (int index = 0; index < count; index++) {
            Class<?> type = method.getParameterTypes()[index];
            arguments[index] = index < given.size()
                    ? JSON.convertValue(given.get(index), type)
                    : listener(name);
        }
        try {
            return method.invoke(service, arguments);
        } catch (InvocationTargetException failure) {
            throw new IllegalStateException(failure.getCause());
        }
    }

    private static Object listener(String method) throws ReflectiveOperationException {
        switch (method) {
            case "subscribeMcpServer":
                return new AbstractNacosMcpServerListener() {
                    @Override
                    public void onEvent(NacosMcpServerEvent event) {
                        report(event.getMcpServerDetailInfo());
                    }
                };
            case "subscribeAgentCard":
                return new AbstractNacosAgentCardListener() {
                    @Override
                    public void onEvent(NacosAgentCardEvent event) {
                        report(event.getAgentCard());
                    }
                };
            default:
                return Class.forName("PromptListener").getDeclaredConstructor().newInstance();
        }
    }

    static void report(Object value) {
        ObjectNode event = JSON.createObjectNode().put("event", "ai");
        event.set("value", JSON.valueToTree(value));
        Judge.say(event);
    }

    private static JsonNode unzip(byte[] archive) throws IOException {
        ObjectNode files = JSON.createObjectNode();
        try (ZipInputStream zip = new ZipInputStream(new ByteArrayInputStream(archive))) {
            for (ZipEntry entry = zip.getNextEntry(); entry != null; entry = zip.getNextEntry()) {
                files.put(entry.getName(), new String(zip.readAllBytes(), StandardCharsets.UTF_8));
            }
        }
        return files;
    }
}
