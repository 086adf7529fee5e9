import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/** Arguments: the registry's URL, then `consumer`, or `provider` and a port. */
public class Application {
    public interface Greeter {
        String greet(String name);
    }

    public static void main(String[] args) {
        ApplicationConfig application = new ApplicationConfig("greeter-" + args[1]);
        application.setQosEnable(false);
        DubboBootstrap dubbo = DubboBootstrap.getInstance().application(application);
        dubbo.registry(new RegistryConfig(args[0]));

        if (args[1].equals("provider")) {
            ServiceConfig<Greeter> service = new ServiceConfig<>();
            service.setInterface(Greeter.class);
            service.setRef(name -> "hello " + name);
            dubbo.protocol(new ProtocolConfig("dubbo", Integer.parseInt(args[2]))).service(service).start();
            System.out.println("ready: provider");
        } else {
            ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
            reference.setInterface(Greeter.class);
            dubbo.reference(reference).start();
            System.out.println("ready: " + reference.get().greet("nacre"));
        }
        dubbo.await();
    }
}
