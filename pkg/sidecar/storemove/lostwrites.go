package storemove

import (
	"context"
	"fmt"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// lostWritesTimeout keeps a scheduler that does not respond from delaying the other symptoms.
const lostWritesTimeout = time.Second

// LostWrites asks a self-hosted scheduler whether its database was restored, and returns a symptom if so. It needs no
// actor store, which may have been restored too. In Kubernetes, the scheduler reports this in its ConfigMap.
func (g *Guard) LostWrites(ctx context.Context) []symptom.Symptom {
	usesLocalService := g.app.Scope != nil
	if g.o.InCluster || usesLocalService || g.app.Scheduler == nil || g.app.Scheduler.Conn() == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lostWritesTimeout)
	defer cancel()
	call := stateapi.OriginCall{Owner: stateapi.Owner{ScopedApp: schedulerapi.ScopedApp{Namespace: g.app.Namespace, AppID: g.app.ID}}}
	origin, err := schedulerapi.Call[stateapi.Origin](ctx, g.app.Scheduler.Retrying(), schedulerapi.EntriesOrigin, call)
	var cause, otherwise, note string
	var since time.Time
	switch {
	case err != nil:
		return nil // The client logs an outage of the scheduler.
	case !origin.LostWrites.IsZero():
		since, note = origin.LostWrites, schedulerapi.LostWritesNote
		cause = "has lost writes from before " + since.Format(time.RFC3339) + ", as after a restore"
		otherwise = "Without a backup, create them again, and run"
	case !origin.LastUsed.IsZero():
		since, note = origin.LastUsed, schedulerapi.LastUsedNote
		cause = "may be a backup of " + since.Format(time.RFC3339) + ", or the scheduler has crashed then"
		otherwise = "After a crash, or when you have created them again, run"
	default:
		return nil
	}
	text := fmt.Sprintf(`the scheduler's PostgreSQL %s. Workflows restore their own timers. `+
		`Restore the rest with "dapr scheduler import --keep-existing --admin-port PORT". %s this in that database: `+
		`DELETE FROM dapr_scheduler_notes WHERE key = '%s'`, cause, otherwise, note)
	return []symptom.Symptom{{Subject: symptom.Subject{Kind: symptom.RemindersLost, Reason: "restored"}, Error: text, Since: since}}
}
