import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/** Calls the provider of tests/tools/dubbo, without retries. The argument is the registry's URL. */
public class DubboConsumer {
    public static void main(String[] args) {
        // On Java 25, Dubbo 3.3.4 fails when it probes for a JSON library that is missing.
        System.setProperty("dubbo.json-framework.prefer", "fastjson2");

        ApplicationConfig application = new ApplicationConfig("greeter-consumer");
        application.setQosEnable(false);

        ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
        reference.setInterface(Greeter.class);
        reference.setRetries(0);
        // A slow host must not cause failed calls.
        reference.setTimeout(60_000);

        DubboBootstrap dubbo = DubboBootstrap.getInstance().application(application);
        dubbo.registry(new RegistryConfig(args[0])).reference(reference).start();

        Greeter greeter = reference.get();
        Load.start(() -> greeter.greet("nacre"));
        System.out.println("ready: consumer");
    }
}
