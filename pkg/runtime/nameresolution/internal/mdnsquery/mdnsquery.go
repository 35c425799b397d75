// Package mdnsquery finds all sidecars of an app by multicast DNS.
//
// The resolver of components-contrib returns one address at a time, and keeps those of stopped sidecars for a minute.
// It also takes containers with the same host name and process ID for one sidecar.
package mdnsquery

import (
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/hyperdapr/dapr/pkg/backoff"
	"github.com/hyperdapr/dapr/pkg/internal/network/ownaddress"
)

const (
	port = 5353
	// maxPacket is the size limit of RFC 6762, in bytes.
	maxPacket = 9000
	// repeatInterval is the pause between two queries, of which each may be lost.
	repeatInterval = 400 * time.Millisecond
	// maxResponders limits the sidecars that one search reports for each IP version.
	maxResponders = 1000
)

// Browse calls found with "IP:port" of each sidecar that responds, until ctx ends. The calls may be concurrent, and may
// repeat an address. known has addresses that the caller already uses. Without multicast, Browse finds nothing.
func Browse(ctx context.Context, appID string, known []string, found func(address string)) {
	name, err := dnsmessage.NewName(serviceName(appID))
	if err != nil {
		return
	}
	message := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: name, Type: dnsmessage.TypePTR, Class: dnsmessage.ClassINET}}}
	query, err := message.Pack()
	if err != nil {
		return
	}
	own := ownaddress.List()
	var running sync.WaitGroup
	defer running.Wait()
	for network, group := range map[string]string{"udp4": "224.0.0.251", "udp6": "ff02::fb"} {
		s, err := join(network, &net.UDPAddr{IP: net.ParseIP(group), Port: port})
		if err != nil {
			continue
		}
		running.Go(func() {
			defer s.conn.Close()
			for again := true; again; again = backoff.Sleep(ctx, repeatInterval) {
				s.send(query)
			}
		})
		running.Go(func() {
			s.receive(appID, func(r responder) {
				running.Go(func() {
					if address, ok := r.address(ctx, own, known); ok {
						found(address)
					}
				})
			})
		})
	}
}

// socket is a member of a multicast group on all interfaces.
type socket struct {
	conn       *net.UDPConn
	group      *net.UDPAddr
	interfaces []net.Interface
	options    interface {
		JoinGroup(*net.Interface, net.Addr) error
		SetMulticastInterface(*net.Interface) error
	}
}

func join(network string, group *net.UDPAddr) (*socket, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	conn, err := net.ListenUDP(network, group) // net.ListenMulticastUDP would hide the query from this machine
	if err != nil {
		return nil, err
	}
	s := &socket{conn: conn, group: group, options: ipv4.NewPacketConn(conn)}
	if group.IP.To4() == nil {
		s.options = ipv6.NewPacketConn(conn)
	}
	const usable = net.FlagUp | net.FlagMulticast
	for _, i := range interfaces {
		if i.Flags&usable == usable {
			_ = s.options.JoinGroup(&i, group) // an interface may lack this IP version
			s.interfaces = append(s.interfaces, i)
		}
	}
	return s, nil
}

func (s *socket) send(query []byte) {
	for _, i := range s.interfaces {
		if err := s.options.SetMulticastInterface(&i); err == nil {
			_, _ = s.conn.WriteToUDP(query, s.group) // the other interfaces may still work
		}
	}
}

// receive calls found once for each sidecar of the app, until the socket is closed.
func (s *socket) receive(appID string, found func(responder)) {
	seen := make(map[responder]bool)
	packet := make([]byte, maxPacket)
	for len(seen) < maxResponders {
		n, from, err := s.conn.ReadFromUDPAddrPort(packet)
		if err != nil {
			return
		}
		for _, announced := range parse(packet[:n], appID) {
			if r := (responder{announced, from.Addr().Unmap()}); !seen[r] {
				seen[r] = true
				found(r)
			}
		}
	}
}
