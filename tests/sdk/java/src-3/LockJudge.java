import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.lock.LockService;
import com.alibaba.nacos.client.lock.core.NLockFactory;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.node.BooleanNode;
import com.fasterxml.jackson.databind.node.NullNode;
import java.util.HashMap;
import java.util.Map;

/** Distributed locks, since 3.0. Each named client has its own connection. */
final class LockJudge implements Operations {
    private final Map<String, LockService> clients = new HashMap<>();

    @Override
    public JsonNode carryOut(JsonNode request) throws Exception {
        String client = request.path("client").asText();
        String key = request.path("key").asText();
        switch (request.path("op").asText()) {
            case "connect_lock":
                clients.put(client, NacosFactory.createLockService(Judge.settings(request)));
                return NullNode.getInstance();
            case "lock":
                long leaseMs = request.path("lease_ms").asLong();
                return BooleanNode.valueOf(
                        clients.get(client).lock(NLockFactory.getLock(key, leaseMs)));
            case "unlock":
                return BooleanNode.valueOf(clients.get(client).unLock(NLockFactory.getLock(key)));
            case "close_lock":
                clients.remove(client).shutdown();
                return NullNode.getInstance();
            default:
                throw new UnsupportedOperationException();
        }
    }
}
