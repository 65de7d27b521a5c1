// Rounds with go-redis: rounds PLAIN_PORT
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

var script = redis.NewScript("return redis.call('incr', KEYS[1])")

func play(ctx context.Context, client *redis.Client, listener *redis.PubSub, name string) string {
	count, jobs := "{"+name+"}count", "{"+name+"}jobs"
	pipeline, transaction := client.Pipeline(), client.TxPipeline()
	set, got := pipeline.Set(ctx, count, 1, 0), pipeline.Get(ctx, count)
	_, pipelineErr := pipeline.Exec(ctx)
	counted, pushed := transaction.Incr(ctx, count), transaction.RPush(ctx, jobs, "job")
	_, transactionErr := transaction.Exec(ctx)
	scripted := script.Run(ctx, client, []string{count})
	popped := client.BLPop(ctx, time.Second, jobs)
	published := client.Publish(ctx, "go-redis", name)
	heard, heardErr := listener.ReceiveMessage(ctx)
	if err := cmp.Or(pipelineErr, transactionErr, scripted.Err(), popped.Err(), published.Err(), heardErr); err != nil {
		return "error: " + err.Error()
	}
	replies := fmt.Sprint([]any{set.Val(), got.Val(), counted.Val(), pushed.Val(), scripted.Val(), popped.Val(), heard.Payload})
	if replies != fmt.Sprintf("[OK 1 2 1 3 [%s job] %s]", jobs, name) {
		return "wrong: " + replies
	}
	return "ok"
}

func main() {
	// By default the library sends a command again after 3 s without a reply, which an election may take.
	ctx, client := context.Background(), redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Args[1], ReadTimeout: 10 * time.Second})
	listener := client.Subscribe(ctx, "go-redis")
	if _, err := listener.Receive(ctx); err != nil {
		log.Fatal(err)
	}
	for number := range 1_000_000 {
		fmt.Println(play(ctx, client, listener, fmt.Sprint("go-redis:", number)))
	}
}
