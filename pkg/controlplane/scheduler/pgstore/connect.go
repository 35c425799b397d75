package pgstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
)

const (
	// connectTimeout is the default limit for connecting to one host.
	connectTimeout = 4 * time.Second
	// callTimeout is the limit for one transaction, and for the next row of a load.
	callTimeout = 15 * time.Second
)

// These are the SQLSTATEs that have a known fix.
const (
	diskFull         = "53100"
	readOnly         = "25006"
	lockNotAvailable = "55P03"
	noPrivilege      = "42501"
	noSchema         = "3F000"
)

// errSyntax quotes nothing, because any part of a malformed string may belong to the password.
var errSyntax = errors.New("the connection string is not valid: use postgres://USER:PASSWORD@HOST:PORT/DATABASE?sslmode=verify-full " +
	"with a percent-encoded password, and check its settings and the certificate files that it names")

var settingName = regexp.MustCompile(`^[\w.]+$`)

// A Source returns the current connection string. It is called for each connection, heartbeat and write, also concurrently.
type Source func() (string, error)

// Validate returns an error if the connection string cannot be read or parsed. It does not connect.
func (s Source) Validate() error {
	_, err := s.config()
	return err
}

func (s Source) config() (*pgxpool.Config, error) {
	text, err := s()
	if err != nil {
		return nil, err
	}
	text = strings.TrimSpace(text)
	if text == "" {
		return nil, errors.New("the connection string is empty")
	}
	config, err := pgxpool.ParseConfig(text)
	if err != nil || misplacesPassword(text, config.ConnConfig) {
		return nil, errSyntax
	}
	c := config.ConnConfig
	c.DialFunc = deadpeer.PatientDialer{}.DialContext
	c.ConnectTimeout = cmp.Or(c.ConnectTimeout, connectTimeout)
	c.ValidateConnect = pgconn.ValidateConnectTargetSessionAttrsReadWrite
	c.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol
	c.RuntimeParams["client_encoding"] = "UTF8" // pgx quotes values only with these two settings
	c.RuntimeParams["standard_conforming_strings"] = "on"
	c.RuntimeParams["application_name"] = cmp.Or(c.RuntimeParams["application_name"], "dapr-scheduler")
	return config, nil
}

// misplacesPassword reports whether missing quotes may have moved a part of the password to where errors show it.
func misplacesPassword(text string, c *pgx.ConnConfig) bool {
	if u, err := url.Parse(text); err == nil && u.Host != "" && strings.Contains(u.EscapedPath()+u.Fragment, "@") {
		return true
	}
	for name := range c.RuntimeParams {
		if !settingName.MatchString(name) {
			return true
		}
	}
	return strings.Contains(c.Host+c.User+c.Database, "=")
}

// A pool opens its connections when they are needed.
type pool struct{ conns *pgxpool.Pool }

func (s Source) pool(ctx context.Context, size int32) (pool, error) {
	config, err := s.config()
	if err != nil {
		return pool{}, err
	}
	config.MaxConns, config.MinConns, config.MinIdleConns = size, 0, 0
	config.BeforeConnect = func(_ context.Context, c *pgx.ConnConfig) error {
		current, err := s.config()
		if err == nil {
			*c = *current.ConnConfig
		}
		return err
	}
	conns, err := pgxpool.NewWithConfig(ctx, config)
	return pool{conns}, err
}

// close does not wait, because pgx takes 15 seconds to give up a silent connection.
func (p pool) close() { go p.conns.Close() }

// run sends a transaction as one message of the simple protocol. The server begins only when it has all of it, and
// commits without another word from the client. So a scheduler that is paused or cut off never holds a row lock, and
// a pooler has no prepared statement to track.
func (p pool) run(ctx context.Context, tx *pgx.Batch) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return explain(p.conns.SendBatch(ctx, tx).Close())
}

// writeTransaction returns a transaction that does not depend on the defaults of the server or the user. Its lock
// timeout is shorter than a lease, so that the error names a lock, and not a silent server.
func writeTransaction() *pgx.Batch {
	tx := &pgx.Batch{}
	tx.Queue(`SET TRANSACTION ISOLATION LEVEL READ COMMITTED`)
	tx.Queue(`SET LOCAL lock_timeout = '4s'`)
	tx.Queue(`SELECT set_config('synchronous_commit', 'on', true) WHERE current_setting('synchronous_commit') = 'off'`)
	return tx
}

// into returns a callback that scans the only row of a statement.
func into(targets ...any) func(pgx.Row) error {
	return func(row pgx.Row) error { return row.Scan(targets...) }
}

// refusal returns the SQLSTATE of an error with which the server has rolled a transaction back, or "".
func refusal(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok && e.SeverityUnlocalized == "ERROR" {
		return e.Code
	}
	return ""
}

// explain adds the fix to an error of pgx.
func explain(err error) error {
	_, connecting := errors.AsType[*pgconn.ConnectError](err)
	switch code := refusal(err); {
	case err == nil:
		return nil
	case code == diskFull:
		return fmt.Errorf("PostgreSQL has no space left; enlarge its disk, or delete data: %w", err)
	case code == readOnly:
		return fmt.Errorf("PostgreSQL is read-only; connect to the primary, and check that its disk has room: %w", err)
	case code == lockNotAvailable:
		return fmt.Errorf("another session of PostgreSQL locks the scheduler's tables; find it in pg_locks, and end it: %w", err)
	case code == noPrivilege, code == noSchema:
		return fmt.Errorf("PostgreSQL's user needs a schema in its search_path in which it may create, read and write the tables dapr_scheduler_*: %w", err)
	case connecting:
		return fmt.Errorf("no connection to a writable PostgreSQL; check the connection string, the server and the network: %w", err)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("PostgreSQL does not respond; check the server and the network: %w", err)
	}
	return fmt.Errorf("PostgreSQL: %w", err)
}
