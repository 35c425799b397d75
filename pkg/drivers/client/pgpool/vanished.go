package pgpool

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/dapr/kit/logger"
	"github.com/jackc/pgx/v5"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

// watchClient makes the server notice when this host vanishes, so that it ends the session with its transaction and its
// locks. By default that takes two hours. The server probes with TCP, which cannot end the transaction of a slow client.
//
// The settings are not in the startup message, where PgBouncer and other servers refuse names that they do not know.
func watchClient(ctx context.Context, log logger.Logger, conn *pgx.Conn) error {
	statements, err := missingSettings(ctx, conn)
	if len(statements) > 0 {
		_, err = conn.Exec(ctx, strings.Join(statements, "; "))
	}
	if Code(err) != "" { // one refusal has undone all
		for _, statement := range statements {
			_, _ = conn.Exec(ctx, statement) // a connection that has failed is closed afterwards
		}
	}
	if conn.IsClosed() {
		return fmt.Errorf("prepare a new connection: %w", err)
	}
	if err != nil {
		log.Debugf("the server may keep the locks of a host that has vanished, because it refuses a setting: %v", err)
	}
	return nil
}

// missingSettings returns the statements that set what the server knows and the user has not chosen. A value for the
// whole server counts as a choice only if it is lower, because hosted servers come with values of minutes.
//
// It returns none behind a pooler, which gives its clients process IDs of its own. There the server would watch the
// pooler, and other clients would inherit the settings.
func missingSettings(ctx context.Context, conn *pgx.Conn) (statements []string, err error) {
	wanted := map[string]int{
		"tcp_keepalives_idle":              int(deadpeer.PingAfter / time.Second),
		"tcp_keepalives_interval":          int(deadpeer.ProbeInterval / time.Second),
		"tcp_keepalives_count":             deadpeer.Probes,
		"tcp_user_timeout":                 int(deadpeer.Limit / time.Millisecond),
		"client_connection_check_interval": int(deadpeer.ProbeInterval / time.Millisecond), // while a statement runs or waits
	}
	query := fmt.Sprintf(`SELECT name, setting FROM pg_catalog.pg_settings WHERE pg_backend_pid() = %d
		AND (name LIKE 'tcp%%' OR name = 'client_connection_check_interval')
		AND source IN ('default', 'configuration file', 'command line')`, conn.PgConn().PID())
	results, err := conn.PgConn().Exec(ctx, query).ReadAll() // the simple protocol works with every pooler
	if err != nil {
		return nil, err
	}
	for _, result := range results {
		for _, row := range result.Rows {
			name := string(row[0])
			current, _ := strconv.Atoi(string(row[1])) // 0 is the system's default, or off
			if want, ok := wanted[name]; ok && (current <= 0 || current > want) {
				statements = append(statements, fmt.Sprintf("SET %s = %d", name, want))
			}
		}
	}
	return statements, nil
}
