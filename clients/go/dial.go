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

// dialed is the outcome of one attempt to connect.
type dialed struct {
	socket *socket
	stream net.Conn
	err    error
}

// dial tries the host's addresses in turn. It returns the first socket that is ready, and the stream that runs over it.
// An attempt that is silent goes on beside the next, because its node may only be slow. The next may be at the same
// address, where a load balancer chooses another node.
func (e *endpoint) dial(ctx context.Context, cfg *Config) (*socket, net.Conn, error) {
	addresses, err := e.resolve(ctx, cfg)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	order, outcomes := rand.Perm(len(addresses)), make(chan dialed)
	for begun, failed := 0, 0; ctx.Err() == nil; {
		go e.attempt(ctx, cfg, addresses[order[begun%len(order)]], outcomes)
		begun++
		turn, endTurn := withTimeout(ctx, cfg.patience(), nil)
		for turn.Err() == nil {
			select {
			case <-turn.Done():
			case outcome := <-outcomes:
				if outcome.err == nil {
					return outcome.socket, outcome.stream, nil
				}
				failed++
				if begun < len(order) {
					endTurn()
				} else if failed == begun {
					return nil, nil, outcome.err
				}
			}
		}
	}
	return nil, nil, ctx.Err()
}

// attempt connects, and closes the connection if the dial has ended meanwhile.
func (e *endpoint) attempt(ctx context.Context, cfg *Config, address netip.Addr, outcomes chan<- dialed) {
	socket, stream, err := e.connect(ctx, cfg, address)
	select {
	case outcomes <- dialed{socket, stream, err}:
	case <-ctx.Done():
		if err == nil {
			socket.Close()
		}
	}
}

func (e *endpoint) connect(ctx context.Context, cfg *Config, address netip.Addr) (*socket, net.Conn, error) {
	tcp, err := new(net.Dialer).DialContext(ctx, "tcp", netip.AddrPortFrom(address, e.port).String())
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
