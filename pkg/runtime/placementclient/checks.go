package placementclient

import (
	"context"
	"slices"

	placementv1 "github.com/dapr/dapr/pkg/proto/placement/v1"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/protocol/placementapi"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient/selfcheck"
)

// LeftOut returns the types of SetTypes that placement has given to other replicas, because this sidecar is cut off.
// Options.Changed is called when they change.
func (c *Client) LeftOut() []string { return c.leftOut(c.view.Load()) }

func (c *Client) leftOut(v *view) []string {
	if c.o.Checker == nil || c.o.Checker.Aside() == 0 || !v.unlocked {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(v.types), func(t string) bool { return v.tables[0][t].has(c.self()) })
}

// aside returns the parts for which the tables of a view leave this sidecar out.
func (c *Client) aside(v *view) placementapi.Parts {
	if len(c.leftOut(v)) == 0 {
		return 0
	}
	return c.o.Checker.Aside()
}

// replicated reports whether an app has several hosts of one type.
func (v *view) replicated(appID string) bool {
	if !v.unlocked {
		return false
	}
	for _, t := range v.tables[0] {
		if i := slices.Index(t.appIDs, appID); i >= 0 && slices.Contains(t.appIDs[i+1:], appID) {
			return true
		}
	}
	return false
}

// offerChecks returns the metadata with which the sidecar offers the protocol extension for reachability, or
// nil.
func (c *Client) offerChecks() metadata.MD {
	if c.o.Checker == nil {
		return nil
	}
	return placementapi.OfferReachability(c.o.Checker.Aside())
}

// agreeOnChecks reads from placement's header whether it has accepted the offer.
func (s *stream) agreeOnChecks(header metadata.MD) {
	if s.o.Checker == nil {
		return
	}
	if _, accepted := placementapi.OffersReachability(header); !accepted || s.terms == nil {
		s.o.Checker.SetAside(0)
		return
	}
	s.checks, s.findings = make(chan placementapi.Check, 1), make(chan placementapi.Finding)
}

// serveChecks returns when ctx ends, or at once if the stream has no checks.
func (s *stream) serveChecks(ctx context.Context) {
	if s.checks != nil {
		replicated := func(appID string) bool { return s.view.Load().replicated(appID) }
		s.o.Checker.Serve(ctx, selfcheck.Link{AppID: s.o.AppID, Address: s.o.Address, Replicated: replicated, Checks: s.checks, Findings: s.findings})
	}
}

// takeCheck passes on the check in an order. It does not wait, because the responses to heartbeats arrive on the
// same stream.
func (s *stream) takeCheck(order *placementv1.PlacementOrder) error {
	check, err := placementapi.ReadCheck(order)
	if err != nil {
		return err
	}
	select {
	case <-s.checks: // placement has given up on that one
	default:
	}
	s.checks <- check
	return nil
}
