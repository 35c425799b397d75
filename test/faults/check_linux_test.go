package faults

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// deliveries are the events, jobs and reminders that have reached an app. Each may arrive more than once.
type deliveries struct {
	arrivals sync.Map // of *arrival, by name
}

type arrival struct {
	once    sync.Once
	arrived chan struct{}
}

func (d *deliveries) of(name string) *arrival {
	a, _ := d.arrivals.LoadOrStore(name, &arrival{arrived: make(chan struct{})})
	return a.(*arrival)
}

func (d *deliveries) arrive(name string) {
	a := d.of(name)
	a.once.Do(func() { close(a.arrived) })
}

// await waits for something that a sidecar has acknowledged. Nobody sends that again.
func (d *deliveries) await(ctx context.Context, name string) error {
	select {
	case <-d.of(name).arrived:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s was acknowledged, but has not arrived", name)
	}
}

// check compares the store with all that was acknowledged. The lanes have checked each workflow when it ended, but
// a failover could have lost it since.
func (c *cluster) check(lanes []*lane) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 3*(*patience))
	defer cancel()
	checkCounters := func() error { return c.history.Verify(ctx, c.client, c.replicas[0].URL, actors) }
	eventually.NoError(c.t, *patience, checkCounters)

	client := flows.Client{HTTP: c.client, Sidecars: []string{c.replicas[0].URL}}
	totals := make(map[string]int)
	var instances []string
	for _, l := range lanes {
		for _, op := range l.operations() {
			totals[l.name]++
			if op.instances != nil {
				instances = op.instances
				require.NoError(c.t, client.Finish(ctx, instances, plan))
			}
		}
	}
	c.t.Logf("acknowledged and found again: %v", totals)

	// Both checks must notice when the store does lose its data.
	c.database.sql("delete from state")
	eventually.NoError(c.t, *patience, func() error {
		if err := checkCounters(); err == nil || !strings.Contains(err.Error(), "lost increment") {
			return errors.Join(errors.New("the checker misses lost increments"), err)
		}
		return nil
	})
	require.ErrorContains(c.t, client.Finish(ctx, instances, plan), "there is no such instance")
}

func TestOnlyWhatHasArrivedIsDelivered(t *testing.T) {
	var d deliveries
	d.arrive("twice")
	d.arrive("twice")
	require.NoError(t, d.await(t.Context(), "twice"))

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	require.EqualError(t, d.await(ended, "lost"), "lost was acknowledged, but has not arrived")
}

func TestLanesShowWhenWorkResumes(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	refused := errors.New("refused")
	l := &lane{done: []operation{
		{began: at(0), ended: at(5), failure: errors.New("before the fault")},
		{began: at(10), ended: at(11), failure: refused},
		{began: at(11), ended: at(18)},
		{began: at(18), ended: at(19)},
	}}
	outage, failure := l.heldUp(at(10))
	assert.Equal(t, 8*time.Second, outage)
	assert.Equal(t, refused, failure)
	assert.False(t, l.works(at(10)), "a call has failed")

	l.done = append(l.done, operation{began: at(19), ended: at(20)})
	assert.True(t, l.works(at(10)))
	assert.False(t, l.works(at(12)), "only two operations have begun since")
}
