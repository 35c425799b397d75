package revocation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dapr/kit/crypto/pem"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	parallelProbes = 16
	// patience is how long no process may follow before the others are named, or left behind with Options.Force.
	patience = 30 * time.Second
	// The pause between two rounds of probes doubles from firstPause to longestPause.
	firstPause   = 500 * time.Millisecond
	longestPause = 4 * time.Second
	mostNamed    = 20
)

const advice = "Restart them, or wait: a sidecar of an earlier release follows within half of its certificate's lifetime. " +
	"--force continues without them, and their calls can fail"

// errUnconcerned is the verdict on a process that a step does not apply to.
var errUnconcerned = errors.New("the step does not concern this process")

// waiter probes the processes with the old key until they have followed a step.
type waiter struct {
	Options

	sentry       security.ID
	old, current authority.Bundle
	peers        func(context.Context) ([]peer, error)
}

// step is a state that processes must reach.
type step struct {
	// ofSentry selects the replicas of sentry instead of all other processes.
	ofSentry bool
	// verdict returns nil, errUnconcerned, or what the process lacks.
	verdict func(peer, observation) error
}

func (w waiter) awaitCertificates(ctx context.Context) error {
	issuers, err := pem.DecodePEMCertificates(w.current.Issuer)
	if err != nil {
		return fmt.Errorf("%s: %w", authority.IssuerKey, err)
	}
	verdict := func(p peer, seen observation) error {
		switch {
		case seen.chain == nil && p.mayHideOld:
			return errors.New("mTLS is off, so its certificate cannot be checked")
		case seen.chain == nil:
			return errUnconcerned
		case !signedBy(seen.chain[:1], issuers[:1]):
			return errors.New("it has an old certificate")
		}
		return nil
	}
	// Sentry comes first, because a late replica could give an old certificate to a process that has already been checked.
	if _, err := w.await(ctx, step{ofSentry: true, verdict: verdict}); err != nil {
		return err
	}
	_, err = w.await(ctx, step{verdict: verdict})
	return err
}

func (w waiter) awaitRefusals(ctx context.Context) (int, error) {
	return w.await(ctx, step{verdict: func(_ peer, seen observation) error {
		switch {
		case seen.chain == nil:
			return errUnconcerned
		case !seen.refused:
			return errors.New("it accepts the old key")
		}
		return nil
	}})
}

// await returns the number of processes that have followed the step.
func (w waiter) await(ctx context.Context, s step) (int, error) {
	old, err := authority.Parse(w.old, w.Now())
	if err != nil {
		return 0, nil //nolint:nilerr // An expired authority has no working sidecars to wait for.
	}
	certificate, err := credential(old, w.sentry, w.Now())
	if err != nil {
		return 0, err
	}
	roots, _ := pem.DecodePEMCertificates(w.current.Anchors) // Revoke reports the error.
	return w.poll(ctx, func(p peer) error {
		if p.sentry != s.ofSentry {
			return errUnconcerned
		}
		seen, err := p.probe(ctx, certificate)
		switch {
		case err != nil:
			return err
		case p.mayBeForeign && !signedBy(seen.chain, roots):
			return errUnconcerned
		}
		return s.verdict(p, seen)
	})
}

func (w waiter) poll(ctx context.Context, check func(peer) error) (int, error) {
	t := tally{settled: make(map[string]bool)}
	pauses := backoff.Doubling{First: firstPause, Longest: longestPause}
	var pending []string
	for named := false; ctx.Err() == nil; backoff.Sleep(ctx, pauses.Next()) {
		peers, err := w.peers(ctx)
		latest := t.round(peers, check)
		if ctx.Err() != nil {
			break // The previous round has the real reasons.
		}
		if err != nil || len(latest) == 0 {
			return t.followed, err
		}
		pending = latest
		switch stuck := time.Since(t.progressed) >= patience; {
		case stuck && w.Force:
			w.Status.Warning("Continuing without these processes, which you must restart: %s", summarize(pending))
			return t.followed, nil
		case stuck && !named:
			w.Status.Warning("Still waiting for %s. %s", summarize(pending), advice)
			named = true
		}
	}
	if len(pending) == 0 || errors.Is(ctx.Err(), context.Canceled) {
		return 0, ctx.Err()
	}
	return 0, fmt.Errorf("these processes have not followed: %s. %s", summarize(pending), advice)
}

// tally remembers the processes that need no further probe.
type tally struct {
	settled  map[string]bool
	followed int
	// fewest is the lowest number of pending processes so far, and progressed is when it was reached.
	fewest     int
	progressed time.Time
}

// round checks the unsettled processes, and returns those that remain, with their reasons.
func (t *tally) round(peers []peer, check func(peer) error) (pending []string) {
	peers = slices.DeleteFunc(peers, func(p peer) bool { return t.settled[p.name] })
	verdicts := make([]error, len(peers))
	var probes errgroup.Group
	probes.SetLimit(parallelProbes)
	for i, p := range peers {
		probes.Go(func() error {
			verdicts[i] = check(p)
			return nil
		})
	}
	_ = probes.Wait() // The errors are in verdicts.
	for i, p := range peers {
		if verdicts[i] == nil {
			t.followed++
		} else if !errors.Is(verdicts[i], errUnconcerned) {
			pending = append(pending, fmt.Sprintf("%s (%v)", p.name, verdicts[i]))
			continue
		}
		t.settled[p.name] = true
	}
	// Pods that keep being created are no progress of those that are pending.
	if t.fewest == 0 || len(pending) < t.fewest {
		t.fewest = len(pending)
		t.progressed = time.Now()
	}
	return pending
}

func summarize(pending []string) string {
	if more := len(pending) - mostNamed; more > 0 {
		return fmt.Sprintf("%s, and %d more", strings.Join(pending[:mostNamed], ", "), more)
	}
	return strings.Join(pending, ", ")
}
