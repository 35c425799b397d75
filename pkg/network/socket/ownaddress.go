package socket

import (
	"net"
	"net/netip"
	"slices"
)

// This file knows the IP addresses of this machine.

// OwnNetworks are the addresses of a machine, each with the prefix length of its subnet.
type OwnNetworks []netip.Prefix

// OwnAddresses returns the addresses of the interfaces that are up. It leaves out what the system does not reveal.
func OwnAddresses() OwnNetworks {
	var all OwnNetworks
	interfaces, _ := net.Interfaces()
	for _, i := range interfaces {
		if i.Flags&net.FlagUp == 0 {
			continue
		}
		addresses, _ := i.Addrs()
		for _, address := range addresses {
			if prefix, err := netip.ParsePrefix(address.String()); err == nil {
				all = append(all, prefix)
			}
		}
	}
	return all
}

// Has reports whether ip is an address of the machine itself.
func (n OwnNetworks) Has(ip netip.Addr) bool {
	return ip.IsLoopback() || slices.ContainsFunc(n, func(p netip.Prefix) bool { return p.Addr() == ip.Unmap() })
}

// Beside returns the machine's address in the subnet of ip, if it has one.
func (n OwnNetworks) Beside(ip netip.Addr) (_ netip.Addr, found bool) {
	for _, p := range n {
		if p.Contains(ip.Unmap()) {
			return p.Addr(), true
		}
	}
	return netip.Addr{}, false
}

// External returns the addresses that other machines can use: those of IPv4, or without any, those of IPv6.
func (n OwnNetworks) External() OwnNetworks {
	var v4, v6 OwnNetworks
	for _, p := range n {
		switch ip := p.Addr(); {
		case !ip.IsGlobalUnicast():
		case ip.Is4():
			v4 = append(v4, p)
		default:
			v6 = append(v6, p)
		}
	}
	if len(v4) == 0 {
		return v6
	}
	return v4
}
