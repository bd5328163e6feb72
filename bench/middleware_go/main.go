// The net/http applications of middleware.py: one route, with each limiter. Each has a limit per API key.
//
//	app NAME PORT
package main

import (
	"fmt"
	"log"
	"net/http"
	"os"
	"strconv"

	"github.com/go-redis/redis_rate/v10"
	"github.com/redis/go-redis/v9"
	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
)

func withHeadroom(next http.Handler) http.Handler {
	client, err := headroom.New(headroom.Config{Nodes: []string{os.Getenv("NODES")}, Fail: headroom.FailClosed})
	if err != nil {
		log.Fatal(err)
	}
	limit, err := headroomhttp.Middleware(client, headroomhttp.Config{})
	if err != nil {
		log.Fatal(err)
	}
	return limit(next)
}

// withRedisRate is the least middleware for redis_rate, which has none of its own.
func withRedisRate(next http.Handler) http.Handler {
	options, err := redis.ParseURL(os.Getenv("REDIS"))
	if err != nil {
		log.Fatal(err)
	}
	limiter := redis_rate.NewLimiter(redis.NewClient(options))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		result, err := limiter.Allow(r.Context(), r.Header.Get("X-Api-Key"), redis_rate.PerHour(1_000_000))
		if err != nil || result.Allowed == 0 {
			http.Error(w, fmt.Sprint("denied: ", err), http.StatusTooManyRequests)
			return
		}
		w.Header().Set("RateLimit-Remaining", strconv.Itoa(result.Remaining))
		next.ServeHTTP(w, r)
	})
}

func main() {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /items/{number}", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"number":%q}`, r.PathValue("number"))
	})
	limiters := map[string]func(http.Handler) http.Handler{
		"bare":       func(next http.Handler) http.Handler { return next },
		"headroom":   withHeadroom,
		"redis_rate": withRedisRate,
	}
	log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Args[2], limiters[os.Args[1]](mux)))
}
