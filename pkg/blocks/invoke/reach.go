package invoke

import (
	"context"
	"net/http"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/protocol/capability"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/peer"
)

const (
	// maxReplicas is how many unreachable sidecars of an app one attempt tries. Sidecars that refuse a call respond
	// immediately, and a rolling update stops many together, so an attempt tries up to maxRefusals of those.
	maxReplicas, maxRefusals = 3, 16
	// lastResortHeader marks the retry of a call that no replica has accepted. DNS may list a replacement pod only some
	// seconds after it is ready.
	lastResortHeader = "Dapr-Last-Resort"
)

// failoverHeader signals that the caller tries other replicas after a refusal, and then retries with lastResortHeader.
var failoverHeader = http.CanonicalHeaderKey(capability.Failover.Key)

// yes is the value of the headers that are flags.
var yes = []string{"true"}

// sender sends a call to one sidecar, with lastResortHeader or without.
type sender func(to peer.Target, lastResort bool) error

// reach sends a call to a sidecar of the app. If that one or its app cannot be reached, reach sends it to another one
// immediately, if again returns true for the error.
func (b *Block) reach(ctx context.Context, c callee, again func(error) bool, send sender) error {
	to, err := b.resolve(ctx, c)
	if err != nil {
		return err
	}
	var tried, draining []peer.Target
	for failures := 0; ; {
		if err = send(to, false); err == nil {
			return nil
		}
		tried = append(tried, to)
		if isStopping(err) {
			draining = append(draining, to)
		}
		if !isRefusal(err) {
			failures++
		}
		others := b.handleUnavailable(c, to, err)
		sharesName := isRefusal(err) && b.peers.Avoid(ctx, to, err)
		if !again(err) {
			return b.explainAbsence(ctx, c, to, err)
		}
		if failures == maxReplicas || len(tried) == maxRefusals {
			break
		}
		if sharesName {
			continue
		}
		if !others {
			break
		}
		next, found := b.resolveOther(ctx, c, tried)
		if !found {
			break
		}
		to = next
	}
	if len(draining) == 0 || !isUnreachable(err) {
		return b.explainAbsence(ctx, c, to, err)
	}
	if err = send(draining[0], true); status.Code(err) == codes.Unavailable {
		b.peers.Forget(draining[0]) // behind a load balancer, only a new connection reaches another replica
	}
	return err
}

// resolveOther returns a sidecar of the app that was not tried.
func (b *Block) resolveOther(ctx context.Context, c callee, tried []peer.Target) (_ peer.Target, found bool) {
	// A resolver whose cache has just expired returns those that have failed too, each in its turn.
	for range len(tried) + 1 {
		to, err := b.resolve(ctx, c)
		if err != nil {
			break
		}
		if !slices.Contains(tried, to) {
			return to, true
		}
	}
	return peer.Target{}, false
}

// refuseIfStopping returns an error while the app is being stopped, if the caller has signalled that it can fail over.
// An older sidecar would fail the call instead. The keys are failoverHeader and lastResortHeader, as the header spells
// them.
func (b *Block) refuseIfStopping(header map[string][]string, failoverKey, lastResortKey string) error {
	canGoElsewhere := header[failoverKey] != nil && header[lastResortKey] == nil
	delete(header, failoverKey)
	delete(header, lastResortKey)
	if canGoElsewhere && b.o.Gate.Closed() {
		return errStopping
	}
	return nil
}

// whileDraining lets a call reach an app that is finishing its running work, which may be waiting for that call.
func (b *Block) whileDraining(ctx context.Context) context.Context {
	if b.o.Gate.Draining() {
		return b.o.Gate.Pass(ctx)
	}
	return ctx
}

// servesItself reports whether a call goes straight to this sidecar's app. A call of the own app ID goes to other replicas
// while the app is unhealthy, or has closed its port.
func (b *Block) servesItself(ctx context.Context, c callee) bool {
	if c != b.self() {
		return false
	}
	switch rule := b.o.App.State().Rules().Invocations; {
	case rule == app.Refuse:
		return false
	case rule == app.Take && !b.o.Gate.Closed(), b.o.App == nil:
		return true
	}
	return !b.o.App.Refuses(ctx)
}

// absenceExplainer is a resolver that returns an address also for an app without sidecars. ExplainAbsence may query a
// server. It returns nil unless it knows that the app has none.
type absenceExplainer interface {
	ExplainAbsence(ctx context.Context, appID, namespace, address string) error
}

// explainAbsence returns the error of a failed call, or one with the same code that says that the app does not run.
func (b *Block) explainAbsence(ctx context.Context, c callee, to peer.Target, failure error) error {
	if status.Code(failure) != codes.Unavailable || mayHaveArrived(failure) || isRefusal(failure) {
		return failure
	}
	resolver, err := b.resolvers.Get(resolverName)
	if err != nil {
		return failure
	}
	defer resolver.Release()
	if r, ok := resolver.Component.(absenceExplainer); ok {
		if absent := r.ExplainAbsence(ctx, c.appID, c.namespace, to.Address); absent != nil {
			return status.Error(codes.Unavailable, absent.Error())
		}
	}
	return failure
}

// handleUnavailable makes the next call resolve the sidecar again, if it or its app could not be reached, or if it
// requires another secret. It reports whether name resolution may find another sidecar.
func (b *Block) handleUnavailable(c callee, to peer.Target, reason error) bool {
	if !isUnreachable(reason) {
		return false
	}
	b.unresolved.Delete(c)  // the resolver may have a replacement by now
	if !isRefusal(reason) { // otherwise the connection works
		b.peers.Forget(to)
	}
	resolver, err := b.resolvers.Get(resolverName)
	if err != nil {
		return false
	}
	defer resolver.Release()
	r, ok := resolver.Component.(nameresolution.Invalidator)
	if ok {
		r.Invalidate(c.appID, c.namespace, to.Address)
	}
	return ok
}
