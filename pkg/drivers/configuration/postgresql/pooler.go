package postgresql

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// A pooler in transaction mode accepts LISTEN, and drops the notifications that come between transactions. No query
// shows its mode, so a listener behind a pooler sends itself a notification.

// probeChannel is the same for all sidecars, because a pooler's sessions keep listening to each channel.
const probeChannel = "dapr_probe"

// sendProbe reports whether a notification in probeChannel is on its way to conn. It sends none to a direct connection.
// Errors only mean that there is no probe: the listener notices a broken connection itself.
func (d *store) sendProbe(ctx context.Context, conn *pgx.Conn) bool {
	var process int64
	if err := conn.QueryRow(ctx, "SELECT pg_backend_pid()", pgx.QueryExecModeExec).Scan(&process); err != nil {
		return false
	}
	if process == int64(conn.PgConn().PID()) { // a pooler gives its clients process IDs of its own
		d.noteProbe(ctx, true)
		return false
	}
	if _, err := conn.Exec(ctx, "LISTEN "+probeChannel); err != nil {
		return false
	}
	// The pool's own connection might never come: in session mode, a pooler can have no session left.
	ctx, cancel := context.WithTimeout(ctx, responseLimit)
	defer cancel()
	_, err := d.pool.Exec(ctx, "NOTIFY "+probeChannel)
	return err == nil
}

func (d *store) noteProbe(ctx context.Context, arrived bool) {
	d.dropsNotifications.Store(!arrived)
	d.risks.Refresh(ctx)
}

// checkPooler is a driverreport.RiskCheck.
func (d *store) checkPooler(context.Context) ([]driverreport.Risk, error) {
	if !d.dropsNotifications.Load() {
		return nil, nil
	}
	const advice = "A pooler drops PostgreSQL's notifications, as PgBouncer does in transaction mode, so subscriptions to configuration miss changes. " +
		"Connect to the server directly, or through a pooler in session mode"
	return []driverreport.Risk{{Setting: "pool_mode", Advice: advice}}, nil
}
