package headroomhttp_test

import (
	"log"
	"net/http"

	"headroom.example/headroom"
	"headroom.example/headroom/headroomhttp"
)

func ExampleMiddleware() {
	client, err := headroom.New(headroom.Config{Nodes: []string{"10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"}})
	if err != nil {
		log.Fatal(err)
	}
	limit, err := headroomhttp.Middleware(client, headroomhttp.Config{
		Attributes: map[string][]headroomhttp.Source{
			"api_key": {headroomhttp.Bearer(), headroomhttp.Query("apikey")},
		},
		Identify: func(r *http.Request) (headroom.Attributes, bool) {
			return nil, r.URL.Path != "/healthz"
		},
		TrustedProxies: []string{"10.0.1.0/24"},
		Report:         true,
	})
	if err != nil {
		log.Fatal(err)
	}
	log.Fatal(http.ListenAndServe(":8080", limit(http.DefaultServeMux)))
}
