import com.alibaba.cloud.nacos.NacosServiceManager;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.util.List;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.context.ApplicationContext;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClientException;
import org.springframework.web.client.RestTemplate;

/**
 * A provider, or with the property `uses` a consumer of that service. A consumer prints
 * `pushed HOSTS` for each list that it is notified of, and `called HOSTS OUTCOME VERSION` for each
 * call, where VERSION is a property from a config. HOSTS is `none` for an empty list.
 */
@SpringBootConfiguration
@EnableAutoConfiguration
@RestController
public class Application {
    private static final int CALL_TIMEOUT_MS = 5_000;
    private static final int CALL_INTERVAL_MS = 200;

    @GetMapping("/")
    public String respond() {
        return "ok";
    }

    public static void main(String[] args) throws Exception {
        ApplicationContext context = SpringApplication.run(Application.class, args);

        String service = context.getEnvironment().getProperty("uses");
        if (service != null) {
            consume(context, service);
        }
    }

    private static void consume(ApplicationContext context, String service) throws Exception {
        context.getBean(NacosServiceManager.class).getNamingService().subscribe(service, event -> {
            List<Instance> instances = ((NamingEvent) event).getInstances();
            Stream<Instance> healthy = instances.stream().filter(Instance::isHealthy);
            System.out.println("pushed " + format(healthy.map(Instance::getIp)));
        });

        SimpleClientHttpRequestFactory requests = new SimpleClientHttpRequestFactory();
        requests.setConnectTimeout(CALL_TIMEOUT_MS);
        requests.setReadTimeout(CALL_TIMEOUT_MS);
        RestTemplate http = new RestTemplate(requests);
        DiscoveryClient discovery = context.getBean(DiscoveryClient.class);

        for (int number = 0; ; number++) {
            List<ServiceInstance> instances = discovery.getInstances(service);
            String hosts = format(instances.stream().map(ServiceInstance::getHost));
            String outcome = call(http, instances, number);
            String version = context.getEnvironment().getProperty("version");

            System.out.println("called " + hosts + " " + outcome + " " + version);
            Thread.sleep(CALL_INTERVAL_MS);
        }
    }

    private static String call(RestTemplate http, List<ServiceInstance> instances, int number) {
        if (instances.isEmpty()) {
            return "failed";
        }

        ServiceInstance instance = instances.get(number % instances.size());
        try {
            return http.getForObject(instance.getUri(), String.class);
        } catch (RestClientException error) {
            System.err.println(error);
            return "failed";
        }
    }

    private static String format(Stream<String> hosts) {
        String text = hosts.distinct().sorted().collect(Collectors.joining(","));
        return text.isEmpty() ? "none" : text;
    }
}
