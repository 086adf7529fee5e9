import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.client.loadbalancer.LoadBalancerClient;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** Serves the property `color`, and the number of instances of the service `orders`. */
@SpringBootConfiguration
@EnableAutoConfiguration
public class Application {
    public static void main(String[] args) {
        SpringApplication.run(Application.class, args);
        System.out.println("ready: orders");
    }

    @RestController
    @RefreshScope
    public static class Orders {
        @Value("${color:none}") String color;
        @Autowired DiscoveryClient discovery;
        @Autowired(required = false) LoadBalancerClient balancer;

        /** The port of the instance of `stock` that a call would go to, or 0. */
        @GetMapping("/choice")
        public int choice() {
            var instance = balancer.choose("stock");
            return instance == null ? 0 : instance.getPort();
        }

        /** The ports of `stock` that the SDK knows. */
        @GetMapping("/known")
        public int[] known() {
            return discovery.getInstances("stock").stream().mapToInt(it -> it.getPort()).toArray();
        }

        @GetMapping("/color")
        public String color() {
            return color;
        }

        @GetMapping("/instances")
        public int instances() {
            return discovery.getInstances("orders").size();
        }
    }
}
