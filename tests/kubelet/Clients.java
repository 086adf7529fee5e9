import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.Properties;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The SDK clients of a pod. Each result is a line that starts with "ok" or "FAILED". */
public class Clients {
    static final String IP = System.getenv("APP_IP");
    static final String GROUP = "DEFAULT_GROUP";
    static final int FLEET_SIZE = 6;
    static final int PORT = 8080;
    static final int PROBE_PORT = 8081;

    interface Step {
        void run() throws Exception;
    }

    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "fleet" -> fleet();
            case "provider" -> provider();
            case "consumer" -> consumer();
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    /** Six providers, three subscribers and a writer, each with its own connection. */
    static void fleet() throws Exception {
        for (int i = 0; i < FLEET_SIZE; i++) {
            naming().registerInstance("fleet", IP, 7000 + i);
        }

        for (int i = 0; i < 3; i++) {
            NamingService naming = naming();
            while (naming.getAllInstances("fleet", false).size() < FLEET_SIZE) {
                Thread.sleep(100);
            }
            naming.subscribe("fleet", it -> reportList("push", ((NamingEvent) it).getInstances().size()));
            every(1000, "query", () -> reportList("query", naming.getAllInstances("fleet", false).size()));
        }

        ConfigService configs = NacosFactory.createConfigService(settings());
        every(250, "write", () -> {
            String id = "write-" + System.nanoTime();
            report(configs.publishConfig(id, GROUP, id), "write " + id);
        });
    }

    /** Stops responding to its probes once its config names its address. */
    static void provider() throws Exception {
        ServerSocket calls = new ServerSocket(PORT);
        ServerSocket probes = new ServerSocket();
        AtomicBoolean deregisters = new AtomicBoolean();
        AbstractListener listener = new AbstractListener() {
            @Override
            public void receiveConfigInfo(String content) {
                if (content != null && content.contains("<" + IP + ">")) {
                    deregisters.set(content.contains("deregister"));
                    attempt("hang", probes::close);
                }
            }
        };

        ConfigService configs = NacosFactory.createConfigService(settings());
        listener.receiveConfigInfo(configs.getConfigAndSignListener("orders", GROUP, 10_000, listener));
        if (probes.isClosed()) {
            Runtime.getRuntime().halt(1);
        }

        // On SIGTERM it deregisters as Spring does, or else it vanishes as a hung application does.
        NamingService naming = naming();
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            if (deregisters.get()) {
                attempt("deregister", () -> naming.deregisterInstance("orders", IP, PORT));
            }
            Runtime.getRuntime().halt(0);
        }));

        naming.registerInstance("orders", IP, PORT);
        probes.bind(new InetSocketAddress(PROBE_PORT));
        every(200, "probe", () -> probes.accept().close());

        while (true) {
            try (Socket socket = calls.accept()) {
                socket.getOutputStream().write(1);
            }
        }
    }

    /** Calls the providers, without retries. */
    static void consumer() throws Exception {
        NamingService naming = naming();

        every(25, "call", () -> {
            String ip = naming.selectOneHealthyInstance("orders").getIp();
            try (Socket socket = new Socket()) {
                socket.connect(new InetSocketAddress(ip, PORT), 10_000);
                socket.setSoTimeout(10_000);
                report(socket.getInputStream().read() == 1, "call " + ip);
            }
        });
    }

    static Properties settings() {
        Properties settings = new Properties();
        settings.put("serverAddr", System.getenv("SERVER"));
        settings.put("username", System.getenv("NACRE_USER"));
        settings.put("password", System.getenv("NACRE_PASSWORD"));
        return settings;
    }

    static NamingService naming() throws Exception {
        NamingService naming = NacosFactory.createNamingService(settings());
        while (!naming.getServerStatus().equals("UP")) {
            Thread.sleep(100);
        }
        return naming;
    }

    static void every(int ms, String kind, Step step) {
        Executors.newSingleThreadScheduledExecutor()
            .scheduleWithFixedDelay(() -> attempt(kind, step), 0, ms, TimeUnit.MILLISECONDS);
    }

    static void attempt(String kind, Step step) {
        try {
            step.run();
        } catch (Exception error) {
            report(false, kind + " " + error);
        }
    }

    static void reportList(String kind, int size) {
        report(size == FLEET_SIZE, kind + " " + size);
    }

    static void report(boolean isOk, String text) {
        System.out.println(isOk ? "ok " + text : "FAILED " + text + " at " + java.time.LocalTime.now());
    }
}
