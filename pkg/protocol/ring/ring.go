// Package ring implements the consistent hash ring that assigns each actor to a
// host. Sidecars compute it from the placement tables, so every implementation of
// the protocol must compute the same ring from the same hosts.
package ring

import (
	"cmp"
	"encoding/binary"
	"slices"
	"sort"
	"strconv"

	"golang.org/x/crypto/blake2b"
)

// Ring holds the hosts of one actor type. It is immutable and therefore safe for
// concurrent use. The zero value has no hosts.
type Ring struct {
	hosts       []string
	replication int
	points      []point // in the order of compare
}

// point is one position of a host on the ring.
type point struct {
	hash uint64
	host uint32 // index in hosts
}

// New builds a ring in which each host has replication positions: the hashes of its
// name followed by the numbers 0 to replication-1. Duplicate hosts count once. A
// replication below 1 gives an empty ring. Time and memory grow with
// len(hosts)·replication, so limit a replication that comes from outside.
func New(hosts []string, replication int) *Ring {
	if replication < 1 {
		return &Ring{}
	}
	return (&Ring{replication: replication}).With(hosts)
}

// With returns the ring that New would build from hosts and the replication of r. It
// hashes only the hosts that r lacks and copies the positions of the others.
func (r *Ring) With(hosts []string) *Ring {
	if r.replication < 1 {
		return r
	}
	next := &Ring{hosts: slices.Compact(slices.Sorted(slices.Values(hosts))), replication: r.replication}
	renumbered := slices.Repeat([]int{-1}, len(r.hosts)) // -1 for a host that has left
	var added []point
	for i, host := range next.hosts {
		if old, found := slices.BinarySearch(r.hosts, host); found {
			renumbered[old] = i
			continue
		}
		name := []byte(host)
		for n := range r.replication {
			name = strconv.AppendInt(name[:len(host)], int64(n), 10)
			added = append(added, point{hash(name), uint32(i)})
		}
	}
	slices.SortFunc(added, compare)

	points := make([]point, 0, len(next.hosts)*r.replication)
	for _, p := range r.points {
		i := renumbered[p.host]
		if i < 0 {
			continue
		}
		p.host = uint32(i)
		for len(added) > 0 && added[0].hash <= p.hash && compare(added[0], p) < 0 {
			points, added = append(points, added[0]), added[1:]
		}
		points = append(points, p)
	}
	points = append(points, added...)
	next.points = points
	return next
}

// compare orders points by hash. If two hosts have the same hash, the last one by name comes
// first and wins. The other point stays, because the winner may leave.
func compare(a, b point) int {
	return cmp.Or(cmp.Compare(a.hash, b.hash), cmp.Compare(b.host, a.host))
}

// Host returns the host of an actor, or false if the ring has no hosts.
func (r *Ring) Host(actorID string) (host string, ok bool) {
	if len(r.points) == 0 {
		return "", false
	}
	if len(r.hosts) == 1 {
		return r.hosts[0], true
	}
	h := hash([]byte(actorID))
	i := sort.Search(len(r.points), func(i int) bool { return r.points[i].hash >= h })
	if i == len(r.points) {
		i = 0 // the first position follows the last one
	}
	return r.hosts[r.points[i].host], true
}

// Hosts returns the hosts in alphabetical order. The caller must not change the slice.
func (r *Ring) Hosts() []string { return r.hosts }

func hash(s []byte) uint64 {
	sum := blake2b.Sum512(s)
	return binary.LittleEndian.Uint64(sum[:8])
}
