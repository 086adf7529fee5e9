import java.util.HashMap;
import java.util.Map;
import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/**
 * Arguments: the registry's URL, then `consumer` (calls once), `caller` (keeps calling), or `provider`,
 * a port and optionally its greeting.
 */
public class Application {
    public static void main(String[] args) throws InterruptedException {
        // On Java 25, Dubbo 3.3.4 fails when it probes for a JSON library that is missing.
        System.setProperty("dubbo.json-framework.prefer", "fastjson2");

        ApplicationConfig application = new ApplicationConfig("greeter-" + args[1]);
        application.setQosEnable(false);
        DubboBootstrap dubbo = DubboBootstrap.getInstance().application(application);
        dubbo.registry(new RegistryConfig(args[0]));

        if (args[1].equals("provider")) {
            ServiceConfig<Greeter> service = new ServiceConfig<>();
            service.setInterface(Greeter.class);
            String greeting = args.length > 3 ? args[3] : "hello";
            service.setRef(name -> greeting + " " + name);
            // The parameters are part of the metadata, so each greeting has its own revision.
            service.setParameters(new HashMap<>(Map.of("greeting", greeting)));
            dubbo.protocol(new ProtocolConfig("dubbo", Integer.parseInt(args[2]))).service(service).start();
            System.out.println("ready: provider");
        } else {
            ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
            reference.setInterface(Greeter.class);
            reference.setCheck(args[1].equals("consumer"));
            dubbo.reference(reference).start();
            while (args[1].equals("caller")) {
                try {
                    System.out.println("response: " + reference.get().greet("nacre"));
                } catch (RuntimeException error) {
                    System.out.println("response: failed: " + error);
                }
                Thread.sleep(200);
            }
            System.out.println("ready: " + reference.get().greet("nacre"));
        }
        dubbo.await();
    }
}
