package nameresolution

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/hyperdapr/dapr/pkg/network/socket"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file finds all sidecars of an app by multicast DNS.
//
// The resolver of components-contrib returns one address at a time, and keeps those of stopped sidecars for a minute.
// It also takes containers with the same host name and process ID for one sidecar.

const (
	port = 5353
	// maxPacket is the size limit of RFC 6762, in bytes.
	maxPacket = 9000
	// repeatInterval is the pause between two queries, of which each may be lost.
	repeatInterval = 400 * time.Millisecond
	// maxResponders limits the sidecars that one search reports for each IP version.
	maxResponders = 1000
)

// browse calls found with "IP:port" of each sidecar that responds, until ctx ends. The calls may be concurrent, and may
// repeat an address. known has addresses that the caller already uses. Without multicast, browse finds nothing.
// It returns an error if the system has refused every query to other machines.
func browse(ctx context.Context, appID string, known []string, found func(address string)) error {
	name, err := dnsmessage.NewName(serviceName(appID))
	if err != nil {
		return nil //nolint:nilerr // no sidecar can announce such a name
	}
	message := dnsmessage.Message{Questions: []dnsmessage.Question{{Name: name, Type: dnsmessage.TypePTR, Class: dnsmessage.ClassINET}}}
	query, err := message.Pack()
	if err != nil {
		return nil //nolint:nilerr // as above
	}
	own := socket.OwnAddresses()
	var running sync.WaitGroup
	var sent outcome
	for network, group := range map[string]string{"udp4": "224.0.0.251", "udp6": "ff02::fb"} {
		s, err := join(network, &net.UDPAddr{IP: net.ParseIP(group), Port: port})
		if err != nil {
			sent.record(err)
			continue
		}
		running.Go(func() {
			defer s.conn.Close()
			for again := true; again; again = backoff.Sleep(ctx, repeatInterval) {
				s.send(query, &sent)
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
	running.Wait()
	return sent.err()
}

// outcome says whether a query has left this machine. It is safe for concurrent use.
type outcome struct {
	mu        sync.Mutex
	succeeded bool
	failure   error
}

func (o *outcome) record(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.succeeded = o.succeeded || err == nil
	o.failure = cmp.Or(o.failure, err)
}

// err returns the first failure, unless any attempt has succeeded.
func (o *outcome) err() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.succeeded {
		return nil
	}
	return o.failure
}

// querySocket is a member of a multicast group on all interfaces.
type querySocket struct {
	conn       *net.UDPConn
	group      *net.UDPAddr
	interfaces []net.Interface
	options    interface {
		JoinGroup(*net.Interface, net.Addr) error
		SetMulticastInterface(*net.Interface) error
	}
}

func join(network string, group *net.UDPAddr) (*querySocket, error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	conn, err := net.ListenUDP(network, group) // net.ListenMulticastUDP would hide the query from this machine
	if err != nil {
		return nil, err
	}
	s := &querySocket{conn: conn, group: group, options: ipv4.NewPacketConn(conn)}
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

// send sends the query on each interface. The loopback interface does not count for the outcome, because it reaches no
// other machine, and works even where macOS denies access to the local network.
func (s *querySocket) send(query []byte, sent *outcome) {
	for _, i := range s.interfaces {
		err := s.options.SetMulticastInterface(&i)
		if err == nil {
			_, err = s.conn.WriteToUDP(query, s.group)
		}
		if i.Flags&net.FlagLoopback == 0 {
			sent.record(err)
		}
	}
}

// receive calls found once for each sidecar of the app, until the socket is closed.
func (s *querySocket) receive(appID string, found func(responder)) {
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
