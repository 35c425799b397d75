package sidecar

import (
	"context"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/network/socket"
)

// hostIPVariable names the address that the sidecar announces.
const hostIPVariable = "DAPR_HOST_IP"

// placementLookupTimeout limits how long the start waits for the address of placement.
const placementLookupTimeout = time.Second

// internalAddress is the address for other sidecars on this machine.
func (s *Sidecar) internalAddress() string {
	host := s.o.InternalAddress
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, strconv.Itoa(portOf(s.listeners.internal)))
}

// announcedAddress is the IP address that name resolutions announce to other
// sidecars: the one on which the internal server listens, if it is not all.
func (s *Sidecar) announcedAddress() string {
	host := s.o.InternalAddress
	if host == "localhost" {
		return "127.0.0.1"
	}
	if ip := net.ParseIP(host); ip != nil && !ip.IsUnspecified() {
		return host
	}
	return s.hostAddress()
}

// hostAddress is the address for other machines: DAPR_HOST_IP, or the address
// of the default route, or of the first interface, or 127.0.0.1.
func (s *Sidecar) hostAddress() string {
	if ip := s.lookupEnv.get(hostIPVariable); ip != "" {
		return strings.Trim(ip, "[]")
	}
	// Connecting a UDP socket sends nothing. It only selects a source address.
	conn, err := net.Dial("udp", "192.0.2.1:9") // reserved for documentation by RFC 5737
	if err != nil {
		if external := socket.OwnAddresses().External(); len(external) > 0 {
			return external[0].Addr().String()
		}
		return "127.0.0.1"
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// actorHostAddress is the IP address that placement announces. A container on several networks takes the one that it
// shares with placement, because the other sidecars may have no other.
func (s *Sidecar) actorHostAddress() string {
	listensEverywhere := s.o.InternalAddress == "" || net.ParseIP(s.o.InternalAddress).IsUnspecified()
	userHasChosen := !listensEverywhere || s.lookupEnv.get(hostIPVariable) != ""
	if userHasChosen || s.o.Mode != ModeStandalone || s.o.Network != nil {
		return s.announcedAddress()
	}
	if own := socket.OwnAddresses().External(); len(own) > 1 {
		ctx, cancel := context.WithTimeout(context.Background(), placementLookupTimeout)
		defer cancel()
		host, _, _ := net.SplitHostPort(s.o.PlacementAddresses[0])
		placements, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // its client reports a wrong address
		for _, placement := range placements {
			if ip, found := own.Beside(placement); found && !own.Has(placement) {
				return ip.String()
			}
		}
	}
	return s.announcedAddress()
}
