import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.core.env.Environment;

/** With the property `crash-after`, it crashes when `cache` has been `huge` for so many seconds. */
@SpringBootConfiguration
@EnableAutoConfiguration
public class Application {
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
