package engine

import (
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
)

// Two sidecars can give the same time to two events, above all with a coarse clock.
func TestEqualEventsOfOneMomentAreToldApartByTheirKeys(t *testing.T) {
	tick := func(key string) *event {
		e := eventAt(time.Unix(1, 0))
		e.EventType = &protos.HistoryEvent_EventRaised{EventRaised: &protos.EventRaisedEvent{Name: "tick"}}
		addDeliveryKeys(e, newDeliveryKey(key))
		return e
	}
	d := mutableState{rec: new(record.Instance), index: newHistoryIndex([]*event{tick("first")})}
	assert.True(t, d.hasStoredSignal(tick("first")))
	assert.False(t, d.hasStoredSignal(tick("second")))
}
