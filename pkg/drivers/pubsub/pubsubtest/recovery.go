package pubsubtest

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/dapr/components-contrib/bindings"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// resumption is twice the promised 20 seconds, because a busy machine must not make a test fail.
const resumption = 40 * time.Second

// Fault is a change of a server after which a connection can be open and useless: the server hangs, is demoted, or
// loses or refuses what a subscription needs.
type Fault struct {
	// Cause makes the change, while events flow.
	Cause func(t *testing.T)
	// Repair undoes a fault from which the driver cannot recover by itself. It is nil for other faults.
	Repair func(t *testing.T)
	// Reason is a part of what the metadata and the log must say until Repair.
	Reason string
}

// Recovers tests that events of the topic flow again after the fault. The app's ID is the topic.
func Recovers(t *testing.T, spec component.Spec, topic string, fault Fault) {
	t.Helper()
	spec.Name = "pubsub"
	f := startWith(t, topic, spec, "", to(topic))
	defer f.receive(t)()
	sent := 0
	fault.run(t, f.Describe, func(prefix string) bool {
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		sent++
		_ = f.Publish(ctx, "pubsub", topic, envelope.Event{Metadata: map[string]string{"cloudevent.id": prefix + strconv.Itoa(sent)}}) // only its arrival counts
		events, _ := f.count("/"+topic, prefix)
		return events > 0
	})
	require.Contains(t, f.log.String(), fault.Reason)
}

// BindingRecovers is Recovers for an open binding that receives what it sends.
func BindingRecovers(t *testing.T, binding bindings.InputOutputBinding, fault Fault) {
	t.Helper()
	var statuses driverreport.Receivers
	status, remove := statuses.Add("binding", "", nil)
	defer remove()
	ctx, end := status.Begin(t.Context())
	defer end(nil)
	echo := startLoop(ctx, t, binding)
	fault.run(t, statuses.Describe, func(data string) bool { return echo.send(t, data) && echo.has(data) })
}

// run causes the fault. probe sends an event with the mark, and reports whether such an event has arrived.
func (f *Fault) run(t *testing.T, describe func(*runtimev1.GetMetadataResponse), probe func(mark string) bool) {
	t.Helper()
	problems := func() []symptom.NotReceivingEntry {
		res := new(runtimev1.GetMetadataResponse)
		describe(res)
		return symptom.ReadNotReceiving(res.GetExtendedMetadata())
	}
	probeSlowly := func(mark string) bool {
		time.Sleep(200 * time.Millisecond)
		return probe(mark)
	}
	within(t, patience, "no event arrives before the fault", func() bool { return probeSlowly("before") })
	require.Empty(t, problems())
	f.Cause(t)
	if f.Repair != nil {
		within(t, patience, "the metadata does not say "+f.Reason, func() bool {
			probeSlowly("during")
			all := problems()
			return len(all) == 1 && strings.Contains(all[0].Reason, f.Reason)
		})
		f.Repair(t)
	}
	start := time.Now()
	within(t, resumption, "no event arrives after the fault", func() bool { return probeSlowly("after") })
	took := time.Since(start)
	t.Logf("events flow again after %s", took.Round(time.Millisecond))
	require.Less(t, took, resumption)
	within(t, 2*patience, "the metadata still has a problem", func() bool { return len(problems()) == 0 })
}
