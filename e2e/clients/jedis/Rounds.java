import java.util.Arrays;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisPool;
import redis.clients.jedis.JedisPubSub;
import redis.clients.jedis.exceptions.JedisException;

/** Rounds with Jedis: java Rounds.java PLAIN_PORT */
public class Rounds extends JedisPubSub {
    private final BlockingQueue<String> heard = new LinkedBlockingQueue<>();

    @Override
    public void onSubscribe(String channel, int count) {
        heard.add(channel);
    }

    @Override
    public void onMessage(String channel, String message) {
        heard.add(message);
    }

    private String play(Jedis client, String name) throws InterruptedException {
        String count = "{" + name + "}count", jobs = "{" + name + "}jobs";
        var pipeline = client.pipelined();
        var set = pipeline.set(count, "1");
        var got = pipeline.get(count);
        pipeline.sync();
        var piped = Arrays.asList(set.get(), got.get());
        var transaction = client.multi();
        transaction.incr(count);
        transaction.rpush(jobs, "job");
        var replies = Arrays.asList(
            piped,
            transaction.exec(),
            client.eval("return redis.call('incr', KEYS[1])", 1, count),
            client.blpop(1, jobs),
            client.publish("jedis", name),
            heard.take()).toString();
        return replies.equals("[[OK, 1], [2, 1], 3, [" + jobs + ", job], 1, " + name + "]") ? "ok" : "wrong: " + replies;
    }

    public static void main(String[] arguments) throws InterruptedException {
        var pool = new JedisPool("127.0.0.1", Integer.parseInt(arguments[0]));
        var rounds = new Rounds();
        new Thread(() -> pool.getResource().subscribe(rounds, "jedis")).start();
        rounds.heard.take();
        for (int number = 0; number < 1_000_000; number++) {
            try (var client = pool.getResource()) {
                System.out.println(rounds.play(client, "jedis:" + number));
            } catch (JedisException error) {
                System.out.println("error: " + error.getMessage());
            }
        }
    }
}
