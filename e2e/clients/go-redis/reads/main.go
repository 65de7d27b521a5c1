// Reads from replicas with go-redis: reads CLUSTER_PORT
package main

import (
	"context"
	"log"
	"os"

	"github.com/redis/go-redis/v9"
)

func main() {
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:" + os.Args[1]}, ReadOnly: true})
	for range 300 {
		if value, err := client.Get(context.Background(), "hot").Result(); err != nil || value != "value" {
			log.Fatalf("GET gives %q, %v", value, err)
		}
	}
}
