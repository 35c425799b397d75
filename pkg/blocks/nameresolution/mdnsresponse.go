package nameresolution

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/dns/dnsmessage"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// connectTimeout limits the check of an address.
const connectTimeout = 250 * time.Millisecond

func serviceName(appID string) string { return appID + ".local." }

// parse returns the addresses that a packet announces for an app. A sidecar that stops sends its records without a TTL.
func parse(packet []byte, appID string) (announced []netip.AddrPort) {
	var message dnsmessage.Message
	if err := message.Unpack(packet); err != nil || !message.Response {
		return nil
	}
	var services []*dnsmessage.SRVResource
	hosts := make(map[string]netip.Addr)
	for _, record := range slices.Concat(message.Answers, message.Additionals) {
		name := record.Header.Name.String()
		switch body := record.Body.(type) {
		case *dnsmessage.SRVResource:
			if record.Header.TTL > 0 && strings.HasSuffix(name, "."+serviceName(appID)) {
				services = append(services, body)
			}
		case *dnsmessage.AResource:
			hosts[name] = netip.AddrFrom4(body.A)
		case *dnsmessage.AAAAResource:
			if !hosts[name].IsValid() {
				hosts[name] = netip.AddrFrom16(body.AAAA)
			}
		}
	}
	for _, s := range services {
		if ip, ok := hosts[s.Target.String()]; ok {
			announced = append(announced, netip.AddrPortFrom(ip, s.Port))
		}
	}
	return announced
}

// responder is a sidecar that has responded from the IP address source.
type responder struct {
	announced netip.AddrPort
	source    netip.Addr
}

// address returns where to call the sidecar. A container on several networks announces the same address on each, which
// the other networks cannot reach. The source of its response then replaces that address.
func (r responder) address(ctx context.Context, own socket.OwnNetworks, known []string) (_ string, ok bool) {
	announced := r.announced.String()
	source := netip.AddrPortFrom(r.source, r.announced.Port()).String()
	_, sameSubnet := own.Beside(r.announced.Addr())
	switch {
	case sameSubnet, announced == source, slices.Contains(known, announced):
		return announced, true
	case slices.Contains(known, source):
		return source, true
	case accepts(ctx, announced):
		return announced, true
	case r.source.Is6(): // such a source is link-local, so the response over IPv4 decides
		return announced, r.announced.Addr().Is6()
	case accepts(ctx, source):
		return source, true
	}
	return announced, ctx.Err() == nil
}

func accepts(ctx context.Context, address string) bool {
	dialer := net.Dialer{Timeout: connectTimeout}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
