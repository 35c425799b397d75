package mysql

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
)

// checkDurability is a driverreport.RiskCheck.
func (s *Store) checkDurability(ctx context.Context) (risks []driverreport.Risk, _ error) {
	const query = `SELECT @@innodb_flush_log_at_trx_commit, (SELECT min(engine) FROM information_schema.tables
		WHERE table_schema = DATABASE() AND table_name = ? AND engine IN ('MyISAM', 'Aria', 'MEMORY'))`
	// The other values flush the log at each commit.
	const writtenEachSecond, flushedEachSecond = 0, 2
	var flush int
	var engine sql.NullString
	if err := s.db.QueryRowContext(ctx, query, s.name).Scan(&flush, &engine); err != nil {
		return nil, err
	}
	if flush == writtenEachSecond || flush == flushedEachSecond {
		risks = append(risks, driverreport.Risk{Setting: "innodb_flush_log_at_trx_commit", Advice: fmt.Sprintf(
			"The server has innodb_flush_log_at_trx_commit %d, so a power failure can lose the last acknowledged writes. Set it to 1", flush)})
	}
	if engine.Valid {
		risks = append(risks, driverreport.Risk{Setting: "ENGINE", Advice: fmt.Sprintf(
			"The table %s has the engine %s, so a transaction that fails can be saved in part. Run ALTER TABLE %[1]s ENGINE = InnoDB", s.table, engine.String)})
	}
	return risks, nil
}
