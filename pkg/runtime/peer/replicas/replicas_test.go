package replicas_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/peer/replicas"
)

// dns is a name server in virtual time.
type dns struct {
	hosts   []string
	delay   time.Duration
	lookups int
}

func (d *dns) lookUp(context.Context, string) ([]string, error) {
	d.lookups++
	time.Sleep(d.delay)
	if len(d.hosts) == 0 {
		return nil, errors.New("no such host")
	}
	return d.hosts, nil
}

// after returns the addresses that a set has when it is used after a delay.
func after(t *testing.T, delay time.Duration, s *replicas.Set) []string {
	t.Helper()
	time.Sleep(delay)
	s.Use()
	synctest.Wait()
	return s.Addresses(t.Context())
}

func TestAReplicaIsAvoidedForAWhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dns{hosts: []string{"10.0.0.2", "10.0.0.1"}}
		s := replicas.New("shop:1", d.lookUp)
		both := []string{"10.0.0.1:1", "10.0.0.2:1"}
		require.Equal(t, both, s.Addresses(t.Context()))
		require.True(t, s.Avoid(t.Context(), both[0]))
		require.Equal(t, both[1:], after(t, 3*time.Second, s))
		require.False(t, s.Avoid(t.Context(), both[1]))
		require.Equal(t, both, s.Addresses(t.Context()), "without a choice")
		require.Equal(t, both[:1], after(t, 3*time.Second, s))
		require.Equal(t, both, after(t, 3*time.Second, s))
	})
}

func TestLookupsAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dns{hosts: []string{"10.0.0.1"}}
		s := replicas.New("shop:1", d.lookUp)
		for range 59 {
			after(t, time.Second, s)
		}
		require.Equal(t, 2, d.lookups)
		time.Sleep(time.Hour)
		require.Equal(t, 2, d.lookups, "while it is not used")
		for range 1000 {
			s.Avoid(t.Context(), "10.0.0.1:1")
			time.Sleep(time.Millisecond)
		}
		require.Equal(t, 12, d.lookups, "for a second of refused calls")
	})
}

func TestKnownAddressesOutlastTheNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &dns{hosts: []string{"10.0.0.1", "10.0.0.2"}}
		s := replicas.New("shop:1", d.lookUp)
		known := s.Addresses(t.Context())
		d.hosts = nil
		require.Equal(t, known, after(t, time.Minute, s))

		d.delay = 5 * time.Second
		require.Equal(t, known, after(t, time.Minute, s))
		began := time.Now()
		require.True(t, s.Avoid(t.Context(), known[0]))
		require.Equal(t, 250*time.Millisecond, time.Since(began))
		time.Sleep(d.delay)
	})
}

func TestOtherTargetsAreNotLookedUp(t *testing.T) {
	for target, want := range map[string][]string{"[::1]:1": {"[::1]:1"}, "unix:///run/s": nil, "passthrough:///shop:1": nil, "shop": nil} {
		s := replicas.New(target, func(context.Context, string) ([]string, error) { panic(target) })
		require.Equal(t, want, s.Addresses(t.Context()), target)
		require.False(t, s.Avoid(t.Context(), target))
	}
}
