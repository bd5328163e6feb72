// Command adapter connects the Go client to the conformance suite, as clients/conformance/README.md describes.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"time"

	"headroom.example/headroom"
)

type options struct {
	Nodes           []string
	TimeoutMS       int64 `json:"timeout_ms"`
	Fail            string
	Token           string
	TLSCA           string `json:"tls_ca"`
	Direct          bool
	RememberDenials bool `json:"remember_denials"`

	Attributes        map[string]any
	TrustedProxies    []string `json:"trusted_proxies"`
	XRateLimitHeaders bool     `json:"x_ratelimit_headers"`
	MaxDelayMS        int64    `json:"max_delay_ms"`
	Report            bool
	Mount             string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: adapter agent|http|grpc OPTIONS")
	}
	o := options{Direct: true, RememberDenials: true}
	if err := json.Unmarshal([]byte(os.Args[2]), &o); err != nil {
		log.Fatal(err)
	}
	client := must(headroom.New(o.config()))
	defer client.Close()
	switch os.Args[1] {
	case "agent":
		runAgent(client)
	case "http":
		serve(httpServer(client, o).Serve)
	case "grpc":
		serve(grpcServer(client, o).Serve)
	default:
		log.Fatalf("no mode %q", os.Args[1])
	}
}

func (o options) config() headroom.Config {
	cfg := headroom.Config{
		Nodes:                    o.Nodes,
		Timeout:                  millis(o.TimeoutMS),
		Token:                    o.Token,
		DisableDirect:            !o.Direct,
		DisableRememberedDenials: !o.RememberDenials,
	}
	if o.Fail == "closed" {
		cfg.Fail = headroom.FailClosed
	}
	if o.TLSCA != "" {
		cfg.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		cfg.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(o.TLSCA)))
	}
	return cfg
}

func serve(accept func(net.Listener) error) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() { log.Fatal(accept(listener)) }()
	fmt.Println(listener.Addr().(*net.TCPAddr).Port)
	io.Copy(io.Discard, os.Stdin)
}

func millis(ms int64) time.Duration { return time.Duration(ms) * time.Millisecond }

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
