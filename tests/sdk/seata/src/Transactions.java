import java.util.concurrent.CompletableFuture;
import org.apache.seata.config.ConfigurationFactory;
import org.apache.seata.tm.TMClient;
import org.apache.seata.tm.api.GlobalTransaction;
import org.apache.seata.tm.api.GlobalTransactionContext;

/** Finds a Seata server through the registry, runs two transactions, awaits a config change. */
public final class Transactions {
    private static final String KEY = "client.tm.commitRetryCount";

    public static void main(String[] arguments) {
        try {
            TMClient.init("judge", "judge_group");
            GlobalTransaction first = GlobalTransactionContext.createNew();
            first.begin();
            first.commit();
            System.out.println(first.getLocalStatus());
            GlobalTransaction second = GlobalTransactionContext.createNew();
            second.begin();
            second.rollback();
            System.out.println(second.getLocalStatus());

            CompletableFuture<String> changed = new CompletableFuture<>();
            ConfigurationFactory.getInstance()
                    .addConfigListener(KEY, event -> changed.complete(event.getNewValue()));
            System.out.println("listening");
            System.out.println(changed.get());
        } catch (Throwable error) {
            error.printStackTrace();
            // Seata's threads would keep the process alive.
            Runtime.getRuntime().halt(1);
        }
        Runtime.getRuntime().halt(0);
    }
}
