// Scans and counts on the cluster port with go-redis: scans CLUSTER_PORT KEYS
//
// KEYS is the number of keys in the cluster. One client lives throughout, and takes turns with new ones.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"
)

func scan(ctx context.Context, client *redis.ClusterClient) (int64, error) {
	var lock sync.Mutex
	found := map[string]bool{}
	err := client.ForEachMaster(ctx, func(ctx context.Context, node *redis.Client) error {
		keys := node.Scan(ctx, 0, "", 50).Iterator()
		for keys.Next(ctx) {
			lock.Lock()
			found[keys.Val()] = true
			lock.Unlock()
		}
		return keys.Err()
	})
	return int64(len(found)), err
}

func play(ctx context.Context, client *redis.ClusterClient, keys int64) string {
	command := "SCAN"
	count, err := scan(ctx, client)
	if err == nil && count == keys {
		command = "DBSIZE"
		count, err = client.DBSize(ctx).Result()
	}
	if err != nil {
		return fmt.Sprintf("error: %s: %v", command, err)
	}
	if count != keys {
		return fmt.Sprintf("wrong: %s counts %d of %d keys", command, count, keys)
	}
	return "ok"
}

func connect() *redis.ClusterClient {
	return redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:" + os.Args[1]}, ReadTimeout: 12 * time.Second})
}

func main() {
	keys, err := strconv.ParseInt(os.Args[2], 10, 64)
	if err != nil {
		log.Fatal(err)
	}
	ctx, old := context.Background(), connect()
	for {
		fmt.Println(play(ctx, old, keys))
		fresh := connect()
		fmt.Println(play(ctx, fresh, keys))
		fresh.Close()
	}
}
