import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;

/**
 * The real subscriber of `bench/figures deployment`. Its arguments are a server and a service.
 *
 * <p>Prints a line once it has subscribed. When the deployment has ended, it prints the CPU time of
 * the JVM since the first list with a new instance, in seconds, and exits.
 */
public final class Subscriber {
    /** The `version` in the metadata of the load generator's new instances. */
    private static final String NEW_VERSION = "1.5.0";

    public static void main(String[] arguments) throws Exception {
        CompletableFuture<Duration> start = new CompletableFuture<>();
        CompletableFuture<Duration> end = new CompletableFuture<>();

        NamingService naming = NamingFactory.createNamingService(arguments[0]);
        naming.subscribe(arguments[1], event -> {
            List<Instance> instances = ((NamingEvent) event).getInstances();
            long replaced = instances.stream().filter(Subscriber::isNew).count();
            if (replaced > 0 && !start.isDone()) {
                start.complete(cpuTime());
            }
            if (replaced > 0 && replaced == instances.size()) {
                end.complete(cpuTime());
            }
        });
        System.out.println("subscribed");

        System.out.println(end.get().minus(start.get()).toMillis() / 1e3);
        System.exit(0);
    }

    private static boolean isNew(Instance instance) {
        return NEW_VERSION.equals(instance.getMetadata().get("version"));
    }

    private static Duration cpuTime() {
        return ProcessHandle.current().info().totalCpuDuration().orElseThrow();
    }
}
