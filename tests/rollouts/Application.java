import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.core.env.Environment;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** With the property `crash-after`, it crashes when `cache` has been `huge` for so many seconds. */
@SpringBootConfiguration
@EnableAutoConfiguration
@RestController
public class Application {
    private final Environment properties;
    private final DiscoveryClient discovery;

    /** Like a connection pool, it reads its password only at startup. */
    public Application(Environment properties, DiscoveryClient discovery) {
        if (!properties.getProperty("db-password", "right").equals("right")) {
            throw new IllegalStateException("Access denied");
        }
        this.properties = properties;
        this.discovery = discovery;
    }

    /** Like many gateways, it reports errors with the HTTP status 200. */
    @GetMapping("/orders")
    public String orders() {
        boolean hasRoute = !discovery.getInstances(properties.getProperty("route", "orders")).isEmpty();
        boolean isAdmitted = properties.getProperty("rate-limit", Integer.class, 100) > 0;
        return hasRoute && isAdmitted ? "{\"code\":200}" : "{\"code\":500}";
    }

    public static void main(String[] args) throws InterruptedException {
        Environment properties = SpringApplication.run(Application.class, args).getEnvironment();
        System.out.println("application is ready");

        Integer limit = properties.getProperty("crash-after", Integer.class);
        if (limit == null) {
            return;
        }

        int seconds = 0;
        while (seconds < limit) {
            Thread.sleep(1_000);
            seconds = "huge".equals(properties.getProperty("cache")) ? seconds + 1 : 0;
        }
        Runtime.getRuntime().halt(137);
    }
}
