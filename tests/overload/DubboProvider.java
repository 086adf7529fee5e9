import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;
import org.apache.dubbo.rpc.service.GenericService;

/** Arguments: the registry's URL, the application's name, its port, and its interfaces. */
public class DubboProvider {
    public static void main(String[] args) {
        // On Java 25, Dubbo 3.3.4 fails when it probes for a JSON library that is missing.
        System.setProperty("dubbo.json-framework.prefer", "fastjson2");

        ApplicationConfig application = new ApplicationConfig(args[1]);
        application.setQosEnable(false);
        DubboBootstrap dubbo = DubboBootstrap.getInstance().application(application);
        dubbo.registry(new RegistryConfig(args[0]));
        dubbo.protocol(new ProtocolConfig("dubbo", Integer.parseInt(args[2])));

        // A generic service is registered like any other, but needs no class for its interface.
        for (int index = 3; index < args.length; index++) {
            ServiceConfig<GenericService> service = new ServiceConfig<>();
            service.setInterface(args[index]);
            service.setRef((method, types, arguments) -> method);
            dubbo.service(service);
        }

        dubbo.start();
        System.out.println("ready: provider");
        dubbo.await();
    }
}
