import io.lettuce.core.ClientOptions.DisconnectedBehavior;
import io.lettuce.core.ReadFrom;
import io.lettuce.core.RedisURI;
import io.lettuce.core.ScanArgs;
import io.lettuce.core.ScanIterator;
import io.lettuce.core.cluster.ClusterClientOptions;
import io.lettuce.core.cluster.ClusterTopologyRefreshOptions;
import io.lettuce.core.cluster.RedisClusterClient;
import io.lettuce.core.cluster.api.StatefulRedisClusterConnection;
import io.lettuce.core.cluster.models.partitions.RedisClusterNode.NodeFlag;
import java.time.Duration;
import java.util.function.LongSupplier;

/** Lettuce with the options of the clients guide: java Cluster.java reads CLUSTER_PORT, or scans CLUSTER_PORT KEYS */
public class Cluster {
    private static void read(StatefulRedisClusterConnection<String, String> connection) {
        connection.setReadFrom(ReadFrom.REPLICA_PREFERRED);
        for (int number = 0; number < 300; number++) {
            var value = connection.sync().get("hot");
            if (!"value".equals(value)) {
                throw new IllegalStateException("GET gives " + value);
            }
        }
    }

    private static void expect(String command, long keys, LongSupplier count) {
        long found = count.getAsLong();
        if (found != keys) {
            System.out.println("wrong: " + command + " finds " + found + " of " + keys + " keys");
        }
    }

    private static void scan(StatefulRedisClusterConnection<String, String> connection, long keys) throws InterruptedException {
        var commands = connection.sync();
        for (int number = 0; number < 1_000_000; number++) {
            try {
                expect("SCAN", keys, () -> ScanIterator.scan(commands, ScanArgs.Builder.limit(50)).stream().distinct().count());
                expect("DBSIZE", keys, commands::dbsize);
                expect("KEYS", keys, () -> commands.keys("*").size());
                System.out.println("ok");
            } catch (RuntimeException error) { // A refresh cancels the commands of the nodes that it drops.
                System.out.println("error: " + error);
                Thread.sleep(50);
            }
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        var uri = RedisURI.create("redis://127.0.0.1:" + arguments[1]);
        uri.setLibraryName("Lettuce(replicas)");
        try (var client = RedisClusterClient.create(uri)) {
            var refresh = ClusterTopologyRefreshOptions.builder().enablePeriodicRefresh(Duration.ofSeconds(5)).enableAllAdaptiveRefreshTriggers();
            client.setOptions(ClusterClientOptions.builder()
                .topologyRefreshOptions(refresh.build())
                .nodeFilter(node -> !node.is(NodeFlag.FAIL))
                .disconnectedBehavior(DisconnectedBehavior.REJECT_COMMANDS)
                .build());
            if (arguments[0].equals("reads")) {
                read(client.connect());
            } else {
                scan(client.connect(), Long.parseLong(arguments[2]));
            }
        }
    }
}
