package drivers

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/dapr/components-contrib/nameresolution/sqlite"
	kitlogger "github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/drivers/client/sqlitefile"
	"github.com/hyperdapr/dapr/pkg/runtime/driverreport"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
	"github.com/hyperdapr/dapr/pkg/system/sqliteguard"
)

var resolverDBField = unexported.Declare[*sql.DB]("db", unexported.MadeBy(sqlite.NewResolver))

type sqliteResolver struct {
	contrib.Resolver
	log   kitlogger.Logger
	guard *sqliteguard.Guard
}

func newSQLiteResolver(log kitlogger.Logger) contrib.Resolver {
	return &sqliteResolver{Resolver: sqlite.NewResolver(log), log: log}
}

// Init opens the file, also while other sidecars create it.
func (r *sqliteResolver) Init(ctx context.Context, md contrib.Metadata) error {
	if configuration, ok := md.Configuration.(map[string]any); ok {
		md.Configuration = withOptions(configuration)
	}
	if dryrun.Active(ctx) {
		given, _ := md.Configuration.(map[string]any)
		settings, err := sqlitefile.ForDryRun(ctx, r.log, asTexts(given))
		if err != nil {
			return err
		}
		md.Configuration = settings
	}
	opened, err := sqlitefile.InitLibraryDriver(ctx, func() contrib.Resolver { return sqlite.NewResolver(r.log) }, md)
	if err != nil {
		return err
	}
	db := *resolverDBField.Of(opened)
	if r.guard, err = sqliteguard.Start(context.WithoutCancel(ctx), db, sqliteguard.RestartSidecars, driverreport.LostFilesReporter(ctx)); err != nil {
		return errors.Join(err, opened.Close())
	}
	r.Resolver = opened
	return nil
}

// withOptions is sqlitefile.LibrarySettings for values of any type, which it leaves as they are.
func withOptions(configuration map[string]any) map[string]any {
	all := make(map[string]any)
	for name, text := range sqlitefile.LibrarySettings(asTexts(configuration)) {
		all[name] = text
	}
	maps.Copy(all, configuration)
	return all
}

func asTexts(configuration map[string]any) map[string]string {
	texts := make(map[string]string)
	for name, value := range configuration {
		texts[name] = fmt.Sprint(value)
	}
	return texts
}

// ResolveID fails after the file is lost, because the sidecars that start later are in another one.
func (r *sqliteResolver) ResolveID(ctx context.Context, req contrib.ResolveRequest) (string, error) {
	address, err := r.Resolver.ResolveID(ctx, req)
	return address, r.guard.Explain(err)
}

func (r *sqliteResolver) Close() error {
	r.guard.Close()
	return r.guard.Explain(r.Resolver.Close())
}
