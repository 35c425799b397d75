package placementclient

import (
	"context"
	"fmt"
	"slices"
)

// Hosts returns all hosts of a type, also those that are joining or leaving. Like Lookup, it waits while there are
// no tables. Then its error wraps ErrNoPlacement.
func (c *Client) Hosts(ctx context.Context, actorType string) ([]Host, error) {
	c.Connect()
	ctx, cancel := context.WithTimeout(ctx, c.o.Timeout)
	defer cancel()
	var last *view
	var err error
	if ended := c.wait(ctx, func(v *view) bool {
		last, err = v, v.valid()
		return err == nil
	}); ended != nil {
		return nil, fmt.Errorf("%w: %w", err, ended)
	}
	return c.hostsIn(last.tables, actorType), nil
}

// AwaitHosted returns when valid tables show that a type has a host, or with hosted false that it has none, or when ctx ends.
func (c *Client) AwaitHosted(ctx context.Context, actorType string, hosted bool) {
	c.Connect()
	_ = c.wait(ctx, func(v *view) bool { // wait fails only when ctx ends.
		hasHost := len(c.hostsIn(v.tables, actorType)) > 0
		return v.valid() == nil && hasHost == hosted
	})
}

// FormerHosts returns the hosts that a type had when placement shut down, while Serving wraps ErrShutDown.
func (c *Client) FormerHosts(actorType string) []Host {
	return c.hostsIn(c.view.Load().former, actorType)
}

func (c *Client) hostsIn(versions []tables, actorType string) (hosts []Host) {
	for round, ts := range versions {
		t := ts[actorType]
		for i := 0; t != nil && i < len(t.addresses); i++ {
			host := Host{Address: t.addresses[i], AppID: t.appIDs[i]}
			if host.Local = host == c.self(); round == 0 || !slices.Contains(hosts, host) {
				hosts = append(hosts, host)
			}
		}
	}
	return hosts
}

// HostedTypes returns the types that have a host, sorted. It does not wait: known is false while there are no tables.
func (c *Client) HostedTypes() (types []string, known bool) {
	v := c.view.Load()
	for _, ts := range v.tables {
		for name, t := range ts {
			if t != nil && len(t.addresses) > 0 {
				types = append(types, name)
			}
		}
	}
	slices.Sort(types)
	return slices.Compact(types), v.valid() == nil
}

// HostChange describes a change among the hosts of a type, of which this sidecar is one.
type HostChange struct {
	// Joined says that this sidecar has become a host. Otherwise, OthersJoined or OthersLeft is set.
	Joined, OthersJoined, OthersLeft bool
	// Hosts is their number after the change.
	Hosts int
}

// Gained reports whether this sidecar may have got actors.
func (c HostChange) Gained() bool { return c.Joined || c.OthersLeft }

// OnHostChange calls changed for each change of a type's hosts. Changes during a call are merged. It does not connect,
// and returns when ctx ends.
func (c *Client) OnHostChange(ctx context.Context, actorType string, changed func(HostChange)) {
	var known []string // the hosts while this sidecar is one of them
	var change HostChange
	hasChanged := func(v *view) bool {
		if v.valid() != nil || !v.tables[0][actorType].has(c.self()) {
			known = nil
			return false
		}
		if isChanging := len(v.tables) > 1; isChanging {
			return false
		}
		before := known
		known = v.tables[0][actorType].addresses
		change = HostChange{Joined: before == nil, OthersJoined: before != nil && hasMore(known, before), OthersLeft: hasMore(before, known), Hosts: len(known)}
		return change.Gained() || change.OthersJoined
	}
	for c.wait(ctx, hasChanged) == nil {
		changed(change)
	}
}

// hasMore reports whether a has an address that b lacks.
func hasMore(a, b []string) bool {
	return slices.ContainsFunc(a, func(address string) bool { return !slices.Contains(b, address) })
}
