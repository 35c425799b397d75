// Package cockroachdb is the state store for CockroachDB. It uses the driver of components-contrib with other
// statements for writes. That driver gives every overwritten value the etag 2, so an old etag can still match.
package cockroachdb

import (
	"context"
	"errors"
	"fmt"

	pginterfaces "github.com/dapr/components-contrib/common/component/postgresql/interfaces"
	postgresql "github.com/dapr/components-contrib/common/component/postgresql/v1"
	"github.com/dapr/components-contrib/state"
	library "github.com/dapr/components-contrib/state/cockroachdb"
	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/state/keyrule"
)

type store struct {
	*postgresql.PostgreSQLQuery
	keyrule.Rule

	log logger.Logger
}

// New returns a store. Call Init before other methods.
func New(log logger.Logger) state.Store {
	driver := postgresql.NewPostgreSQLQueryStateStore(log, postgresql.Options{
		ETagColumn: "etag",
		SetQueryFn: statement,
		MigrateFn:  func(context.Context, pginterfaces.PGXPoolConn, postgresql.MigrateOptions) error { return nil },
	})
	return store{driver.(*postgresql.PostgreSQLQuery), keyrule.Rule{UTF8: true, Forbidden: "\x00"}, log}
}

// Init lets the library's driver create the tables, and then connects.
func (s store) Init(ctx context.Context, md state.Metadata) error {
	creator := library.New(s.log)
	if err := errors.Join(creator.Init(ctx, md), creator.Close()); err != nil {
		return err
	}
	return s.PostgreSQLQuery.Init(ctx, md)
}

// statement returns the SQL for a write. Its parameters are the key, the value, whether that is binary, and the etag.
func statement(r *state.SetRequest, o postgresql.SetQueryOptions) string {
	change := "value = $2, isbinary = $3, etag = saved.etag + 1, updatedate = now(), expiredate = " + o.ExpireDateValue
	if r.HasETag() {
		return fmt.Sprintf("UPDATE %s AS saved SET %s WHERE key = $1 AND etag = $4 AND (expiredate < now()) IS NOT TRUE", o.TableName, change)
	}
	if r.Options.Concurrency == state.FirstWrite {
		change += " WHERE saved.expiredate < now()"
	}
	return fmt.Sprintf("INSERT INTO %s AS saved (key, value, isbinary, etag, expiredate) VALUES ($1, $2, $3, 1, %s) ON CONFLICT (key) DO UPDATE SET %s",
		o.TableName, o.ExpireDateValue, change)
}
