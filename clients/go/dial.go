package headroom

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	defaultPort   = "7400"
	lookupTimeout = 10 * time.Second
)

var errNoAddress = errors.New("the host has no address")

// An endpoint is a node's host and port, with the addresses that the host last had.
type endpoint struct {
	host string
	port uint16

	mu        sync.Mutex
	lookup    chan struct{} // Closed when the lookup under way ends; nil without one.
	addresses []netip.Addr
	lookupErr error
}

func parseEndpoint(text string) (*endpoint, error) {
	authority := strings.TrimPrefix(strings.TrimSpace(text), "tcp://")
	if u, err := url.Parse("//" + authority); err == nil && u.Host == authority && u.Hostname() != "" {
		port, err := strconv.ParseUint(cmp.Or(u.Port(), defaultPort), 10, 16)
		isBareIPv6 := strings.Contains(u.Hostname(), ":") && authority[0] != '['
		if err == nil && port != 0 && !isBareIPv6 {
			return &endpoint{host: u.Hostname(), port: uint16(port)}, nil
		}
	}
	return nil, fmt.Errorf("headroom: a node is HOST, HOST:PORT or [IPV6]:PORT of its RPC port, not %q", text)
}

func (e *endpoint) String() string { return net.JoinHostPort(e.host, strconv.Itoa(int(e.port))) }

// dial connects to one of the host's addresses. It returns the socket, and the stream that runs over it.
func (e *endpoint) dial(ctx context.Context, cfg *Config) (*socket, net.Conn, error) {
	var tcp net.Conn
	addresses, err := e.resolve(ctx, cfg)
	for tried, i := range rand.Perm(len(addresses)) {
		ctx, cancel := ctx, func() {}
		if tried < len(addresses)-1 {
			ctx, cancel = withTimeout(ctx, cfg.patience(), nil)
		}
		tcp, err = new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(addresses[i], e.port).String())
		if cancel(); err == nil {
			break
		}
	}
	if err != nil {
		return nil, nil, err
	}
	socket := &socket{TCPConn: tcp.(*net.TCPConn)}
	if cfg.TLS == nil {
		return socket, socket, nil
	}
	settings := cfg.TLS.Clone()
	settings.ServerName = cmp.Or(settings.ServerName, e.host)
	secure := tls.Client(socket, settings)
	if err := secure.HandshakeContext(ctx); err != nil {
		socket.Close()
		return nil, nil, err
	}
	return socket, secure, nil
}

// resolve returns the host's addresses: its last ones if DNS fails or is slow. A slow lookup goes on, and serves the
// next connection.
func (e *endpoint) resolve(ctx context.Context, cfg *Config) ([]netip.Addr, error) {
	if address, err := netip.ParseAddr(e.host); err == nil {
		return []netip.Addr{address}, nil
	}
	e.mu.Lock()
	if e.lookup == nil {
		e.lookup = make(chan struct{})
		go e.lookUp(cfg.Resolver)
	}
	var slow <-chan time.Time
	if len(e.addresses) > 0 {
		slow = time.After(cfg.patience() / 4)
	}
	done := e.lookup
	e.mu.Unlock()

	select {
	case <-done:
	case <-slow:
	case <-ctx.Done():
		return nil, fmt.Errorf("lookup %s: %w", e.host, ctx.Err())
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.addresses) == 0 {
		return nil, e.lookupErr
	}
	return e.addresses, nil
}

func (e *endpoint) lookUp(resolver *net.Resolver) {
	ctx, cancel := withTimeout(context.Background(), lookupTimeout, nil)
	defer cancel()
	addresses, err := resolver.LookupNetIP(ctx, "ip", e.host)

	e.mu.Lock()
	defer e.mu.Unlock()
	if len(addresses) > 0 {
		e.addresses = addresses
	}
	e.lookupErr = cmp.Or(err, errNoAddress)
	close(e.lookup)
	e.lookup = nil
}
