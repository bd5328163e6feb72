package gate

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

const maxForwardedLines = 8

var namedNetworks = map[string][]string{
	"loopback": {"127.0.0.0/8", "::1/128"},
	"private":  {"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"},
}

// proxies finds the client behind trusted proxies.
type proxies struct {
	networks []netip.Prefix
	lastOnly bool // Only the peer is believed, because clients may be on these networks too.
}

func parseProxies(trusted []string) (proxies, error) {
	p := proxies{lastOnly: trusted == nil}
	if trusted == nil {
		trusted = []string{"loopback", "private"}
	}
	for _, text := range trusted {
		if named, ok := namedNetworks[text]; ok {
			for _, network := range named {
				p.networks = append(p.networks, netip.MustParsePrefix(network))
			}
		} else if network, err := netip.ParsePrefix(text); err == nil {
			p.networks = append(p.networks, network)
		} else if address, err := netip.ParseAddr(text); err == nil {
			p.networks = append(p.networks, netip.PrefixFrom(address.Unmap(), address.Unmap().BitLen()))
		} else {
			return p, fmt.Errorf(`headroom: a trusted proxy is an address, a network, "loopback" or "private", not %q`, text)
		}
	}
	return p, nil
}

// client reads X-Forwarded-For from the right. A peer without an IP address, as on a Unix socket, counts as loopback.
func (p proxies) client(peer string, forwardedFor []string) netip.Addr {
	client, ok := parseAddress(peer)
	if !ok {
		client = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	entries := strings.Join(forwardedFor[max(len(forwardedFor)-maxForwardedLines, 0):], ",")
	for entries != "" && p.trusts(client) {
		comma := strings.LastIndexByte(entries, ',')
		entry := trimBlanks(entries[comma+1:])
		if entries = entries[:max(comma, 0)]; entry == "" {
			continue
		}
		address, ok := parseAddress(entry)
		if !ok {
			break
		}
		if client = address; p.lastOnly {
			break
		}
	}
	return client
}

func (p proxies) trusts(address netip.Addr) bool {
	return slices.ContainsFunc(p.networks, func(network netip.Prefix) bool { return network.Contains(address) })
}

// parseAddress returns the address alone of "1.2.3.4:80", "[::1]:80" and "fe80::1%eth0".
func parseAddress(entry string) (netip.Addr, bool) {
	if bracketed, ok := strings.CutPrefix(entry, "["); ok {
		entry, _, _ = strings.Cut(bracketed, "]")
	} else if strings.Count(entry, ":") == 1 {
		entry, _, _ = strings.Cut(entry, ":")
	}
	entry, _, _ = strings.Cut(entry, "%")
	address, err := netip.ParseAddr(entry)
	return address.Unmap(), err == nil
}

// formatAddress writes an address as a node does, whose inet_ntop keeps the dots of an IPv4-compatible one.
func formatAddress(address netip.Addr) string {
	if b := address.As16(); [12]byte(b[:12]) == [12]byte{} && b[12]|b[13] != 0 {
		return "::" + netip.AddrFrom4([4]byte(b[12:])).String()
	}
	return address.String()
}
