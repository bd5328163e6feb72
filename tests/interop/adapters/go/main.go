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

	TrustedProxies    []string `json:"trusted_proxies"`
	XRateLimitHeaders bool     `json:"x_ratelimit_headers"`
	MaxDelayMS        int64    `json:"max_delay_ms"`
	Mount             string
	instance
	Inner *instance
	Route *instance
}

// An instance has the options in which the two instances of a middleware differ.
type instance struct {
	Attributes map[string]any
	Limits     []string
	Cost       *int64
	Report     bool
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: adapter agent|http|echo|grpc OPTIONS")
	}
	o := options{Direct: true, RememberDenials: true}
	if err := json.Unmarshal([]byte(os.Args[2]), &o); err != nil {
		log.Fatal(err)
	}
	switch os.Args[1] {
	case "agent":
		runAgent(o.config())
	case "http":
		serve(httpServer(o).Serve)
	case "echo":
		serve(echoServer(o).Serve)
	case "grpc":
		serve(grpcServer(o).Serve)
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

// instances returns the middleware's instances, the outer one first.
func (o options) instances() []instance {
	if o.Inner == nil {
		return []instance{o.instance}
	}
	return []instance{o.instance, *o.Inner}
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
