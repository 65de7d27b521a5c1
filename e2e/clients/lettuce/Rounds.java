import io.lettuce.core.RedisClient;
import io.lettuce.core.RedisException;
import io.lettuce.core.ScriptOutputType;
import io.lettuce.core.api.StatefulRedisConnection;
import io.lettuce.core.pubsub.RedisPubSubAdapter;
import java.util.Arrays;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.LinkedBlockingQueue;

/** Rounds with Lettuce: java Rounds.java PLAIN_PORT */
public class Rounds extends RedisPubSubAdapter<String, String> {
    private final BlockingQueue<String> heard = new LinkedBlockingQueue<>();

    @Override
    public void message(String channel, String message) {
        heard.add(message);
    }

    private String play(StatefulRedisConnection<String, String> connection, String name) throws InterruptedException, ExecutionException {
        String count = "{" + name + "}count", jobs = "{" + name + "}jobs";
        var set = connection.async().set(count, "1");
        var got = connection.async().get(count);
        var piped = Arrays.asList(set.get(), got.get());
        var client = connection.sync();
        client.multi();
        client.incr(count);
        client.rpush(jobs, "job");
        var replies = Arrays.asList(
            piped,
            client.exec().stream().toList(),
            client.<Long>eval("return redis.call('incr', KEYS[1])", ScriptOutputType.INTEGER, count),
            client.blpop(1, jobs),
            client.publish("lettuce", name),
            heard.take()).toString();
        return replies.equals("[[OK, 1], [2, 1], 3, KeyValue[" + jobs + ", job], 1, " + name + "]") ? "ok" : "wrong: " + replies;
    }

    public static void main(String[] arguments) throws InterruptedException {
        var client = RedisClient.create("redis://127.0.0.1:" + arguments[0]);
        var rounds = new Rounds();
        var listener = client.connectPubSub();
        listener.addListener(rounds);
        listener.sync().subscribe("lettuce");
        var connection = client.connect();
        for (int number = 0; number < 1_000_000; number++) {
            try {
                System.out.println(rounds.play(connection, "lettuce:" + number));
            } catch (RedisException | ExecutionException error) {
                System.out.println("error: " + error.getMessage());
            }
        }
    }
}
