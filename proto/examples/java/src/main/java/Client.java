import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.StatusRuntimeException;
import java.util.List;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import nacre.naming.v1.Naming.HoldInstanceRequest;
import nacre.naming.v1.Naming.Instance;
import nacre.naming.v1.Naming.Service;
import nacre.naming.v1.Naming.SubscribeRequest;
import nacre.naming.v1.NamingServiceGrpc;
import nacre.naming.v1.NamingServiceGrpc.NamingServiceBlockingStub;

/** Provides an instance of a service, and prints the service's instances after each change. */
public class Client {
  /** Milliseconds until a broken stream is opened again. */
  private static final long RETRY_AFTER = 1000;

  private final NamingServiceBlockingStub registry;
  private final Service service;

  Client(String server, String name) {
    var channel = Grpc.newChannelBuilder(server, InsecureChannelCredentials.create()).build();
    registry = NamingServiceGrpc.newBlockingStub(channel);
    service = Service.newBuilder().setName(name).build();
  }

  /** Keeps the instance registered: whenever the stream breaks, it is opened again. */
  void hold(Instance instance) {
    var request = HoldInstanceRequest.newBuilder().setService(service).setInstance(instance).build();
    while (true) {
      try {
        registry.holdInstance(request).forEachRemaining(_ -> System.out.println("registered"));
      } catch (StatusRuntimeException error) {
        System.out.println("not registered: " + error.getStatus().getCode());
      }
      pause();
    }
  }

  /** Passes on the instances now, and after each change. Nothing is lost while the server is away. */
  void follow(Consumer<List<Instance>> listener) {
    long revision = 0;
    while (true) {
      var request = SubscribeRequest.newBuilder().setService(service).setAfterRevision(revision);
      try {
        var states = registry.subscribe(request.build());
        while (states.hasNext()) {
          var state = states.next();
          revision = state.getRevision();
          listener.accept(state.getInstancesList());
        }
      } catch (StatusRuntimeException error) {
        System.out.println("not subscribed: " + error.getStatus().getCode());
      }
      pause();
    }
  }

  private static void pause() {
    try {
      Thread.sleep(RETRY_AFTER);
    } catch (InterruptedException stopped) {
      throw new IllegalStateException(stopped);
    }
  }

  private static void show(List<Instance> instances) {
    var addresses = instances.stream().map(each -> each.getIp() + ":" + each.getPort());
    System.out.println("instances: " + addresses.sorted().collect(Collectors.joining(" ")));
  }

  public static void main(String[] arguments) {
    if (arguments.length != 4) {
      System.err.println("usage: Client SERVER SERVICE IP PORT");
      System.exit(2);
    }
    var client = new Client(arguments[0], arguments[1]);
    int port = Integer.parseInt(arguments[3]);
    var instance = Instance.newBuilder().setIp(arguments[2]).setPort(port).build();
    Thread.startVirtualThread(() -> client.hold(instance));
    client.follow(Client::show);
  }
}
