import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.RedisProtocol;
import redis.clients.jedis.params.XReadParams;
import redis.clients.jedis.resps.StreamEntry;

/** Reads the change stream with Jedis, over RESP2 and RESP3: java Changes.java PLAIN_PORT */
public class Changes {
    private static final String STREAM = "__changes__";
    private static final List<String> EXPECTED = List.of("set visits 1", "incrby visits 2", "del visits null");

    private static void check(String command, List<StreamEntry> entries) {
        var events = entries.stream().map(StreamEntry::getFields).map(of -> of.get("op") + " " + of.get("key") + " " + of.get("value")).toList();
        if (!events.equals(EXPECTED)) {
            throw new IllegalStateException(command + " gives " + entries);
        }
    }

    private static void follow(Jedis client) {
        client.set("before", "the position");
        var start = client.xinfoStream(STREAM).getLastGeneratedId();
        client.set("visits", "1");
        client.incr("visits");
        client.del("visits");
        var entries = new ArrayList<StreamEntry>();
        var position = start;
        while (entries.size() < EXPECTED.size()) {
            var page = client.xread(XReadParams.xReadParams().count(2).block(10_000), Map.of(STREAM, position));
            if (page == null) {
                break;
            }
            entries.addAll(page.get(0).getValue());
            position = entries.get(entries.size() - 1).getID();
        }
        check("XREAD", entries);
        check("XRANGE", client.xrange(STREAM, "(" + start, position.toString()));
    }

    public static void main(String[] arguments) {
        for (var protocol : RedisProtocol.values()) {
            var config = DefaultJedisClientConfig.builder().protocol(protocol).timeoutMillis(12_000).build();
            try (var client = new Jedis("127.0.0.1", Integer.parseInt(arguments[0]), config)) {
                follow(client);
            }
        }
        System.out.println("ok");
    }
}
