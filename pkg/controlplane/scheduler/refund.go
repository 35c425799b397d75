package scheduler

import "github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"

// refundStart undoes countStart, for work that has not reached the app.
func (e *engine) refundStart(app string, p schedulerapi.Permit) {
	for _, key := range []string{app, app + p.Key} {
		e.permits.Refund(key, -max(p.Lasts, -maxStartTime))
	}
}
