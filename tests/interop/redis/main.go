// client HOST PORT TOKEN PROTOCOL KEY: go-redis spends a bucket of two, and deletes it.
package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log"
	"net"
	"os"
	"strconv"

	"github.com/redis/go-redis/v9"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	ctx, key := context.Background(), os.Args[5]
	client := redis.NewClient(&redis.Options{
		Addr:      net.JoinHostPort(os.Args[1], os.Args[2]),
		Password:  os.Args[3],
		Protocol:  must(strconv.Atoi(os.Args[4])),
		DB:        1,
		TLSConfig: &tls.Config{},
	})
	var replies [][]int64
	for range 3 {
		replies = append(replies, must(client.Do(ctx, "CL.THROTTLE", key, 1, 1, 3600).Int64Slice())[:3])
	}
	must(os.Stdout.Write(must(json.Marshal([]any{replies, must(client.Del(ctx, key).Result())}))))
}
