import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.context.ApplicationContext;

/** Registers itself, reads the property `color`, and looks up the service named by `uses`. */
@SpringBootConfiguration
@EnableAutoConfiguration
public class Application {
    public static void main(String[] args) {
        ApplicationContext context = SpringApplication.run(Application.class, args);

        String used = context.getEnvironment().getProperty("uses");
        if (used != null) {
            context.getBean(DiscoveryClient.class).getInstances(used);
        }
        System.out.println("ready: " + context.getEnvironment().getProperty("color"));
    }
}
