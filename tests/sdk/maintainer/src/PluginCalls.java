import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** Plugin management. It is called by reflection, because clients before 3.2 lack it. */
final class PluginCalls {
    private final Checks checks;
    private final Object service;

    PluginCalls(Checks checks, Object service) {
        this.checks = checks;
        this.service = service;
    }

    void all() {
        if (method("listPlugins", 1) == null) {
            return;
        }
        checks.that("auth plugins", 3, () -> ((List<?>) call("listPlugins", "auth")).size());
        checks.that("all plugins", 10, () -> ((List<?>) call("listPlugins", "")).size());
        checks.that("enabled", true, () -> map("getPluginDetail", "auth", "nacos").get("enabled"));
        checks.that("disabled", false, () -> map("getPluginDetail", "auth", "ldap").get("enabled"));
        checks.refused("no such plugin", 404, () -> call("getPluginDetail", "auth", "absent"));
        checks.that(
                "availability",
                List.of(true),
                () -> List.copyOf(map("getPluginAvailability", "encryption", "aes").values()));
        checks.of("same status", () -> call("updatePluginStatus", "auth", "nacos", true, false));
        checks.refused("status", 400, () -> call("updatePluginStatus", "auth", "ldap", true, false));
        Map<String, String> config = Map.of("a", "b");
        checks.refused("config", 400, () -> call("updatePluginConfig", "auth", "ldap", config, false));
        checks.refused("status", 400, () -> call("updatePluginStatus", "auth", "ldap", true));
        checks.refused("config", 400, () -> call("updatePluginConfig", "auth", "ldap", config));
    }

    private Method method(String name, int parameters) {
        return Arrays.stream(service.getClass().getMethods())
                .filter(it -> it.getName().equals(name) && it.getParameterCount() == parameters)
                .findAny()
                .orElse(null);
    }

    private Object call(String name, Object... arguments) throws Exception {
        try {
            return method(name, arguments.length).invoke(service, arguments);
        } catch (InvocationTargetException wrapped) {
            throw (Exception) wrapped.getCause();
        }
    }

    private Map<?, ?> map(String name, Object... arguments) throws Exception {
        return (Map<?, ?>) call(name, arguments);
    }
}
