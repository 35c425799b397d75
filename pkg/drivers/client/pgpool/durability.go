package pgpool

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// WarnOfLoss has the sidecar warn while a crash of the server can lose commits, and lets it ask whether the server
// is up and has the table. table is the quoted name of a table that users may have created themselves, or "". Call it
// once, with the context that opens the store.
func (p *Pool) WarnOfLoss(ctx context.Context, table string) {
	p.probed = driverreport.WatchServer(ctx, func(ctx context.Context) symptom.Server { return p.probe(ctx, table) })
	// What the connection string sets is the user's choice. Neon turns fsync off, because other servers keep its log.
	const query = `SELECT name::text FROM pg_catalog.pg_settings WHERE setting = 'off' AND (
			name = 'synchronous_commit' AND source <> 'client' OR name = 'fsync' AND current_setting('neon.timeline_id', true) IS NULL)
		UNION ALL SELECT 'UNLOGGED' FROM pg_catalog.pg_class WHERE oid = to_regclass(nullif($1::text, '')) AND relpersistence = 'u'`
	advice := map[string]string{
		"fsync": "PostgreSQL has fsync off, so a power failure can lose acknowledged writes and corrupt the database. Set fsync to on",
		"synchronous_commit": "PostgreSQL has synchronous_commit off, so a crash loses the last acknowledged writes. " +
			"Set it to on for the component's user, or to off in connectionString if you accept that",
		"UNLOGGED": "The table " + table + " is unlogged, so PostgreSQL empties it after a crash or a failover. Run ALTER TABLE " + table + " SET LOGGED",
	}
	p.risks = driverreport.WatchRisks(ctx, func(ctx context.Context) ([]driverreport.Risk, error) {
		rows, err := p.Query(ctx, query, pgx.QueryExecModeExec, table) // this mode works with every pooler
		if err != nil {
			return nil, err
		}
		return pgx.CollectRows(rows, func(row pgx.CollectableRow) (driverreport.Risk, error) {
			setting, err := pgx.RowTo[string](row)
			return driverreport.Risk{Setting: setting, Advice: advice[setting]}, err
		})
	})
}
