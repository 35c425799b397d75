package components

import (
	"context"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/dapr/components-contrib/nameresolution/mdns"
	"github.com/dapr/components-contrib/nameresolution/nameformat"
	"github.com/dapr/components-contrib/nameresolution/sqlite"
	kitlogger "github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/sqliteopen"
	"github.com/hyperdapr/dapr/pkg/runtime/nameresolution"
)

func init() {
	r := &nameresolution.Drivers
	r.Register("nameresolution.local", nameresolution.NewLocal)
	r.Register("nameresolution.mdns", Library(mdns.NewResolver))
	r.Register("nameresolution.kubernetes", nameresolution.NewKubernetes)
	r.Register("nameresolution.dns", nameresolution.NewKubernetes)
	r.Register("nameresolution.nameformat", Library(nameformat.NewResolver))
	r.Register("nameresolution.sqlite", Library(newSQLiteResolver))
}

type sqliteResolver struct {
	contrib.Resolver
	log kitlogger.Logger
}

func newSQLiteResolver(log kitlogger.Logger) contrib.Resolver {
	return &sqliteResolver{sqlite.NewResolver(log), log}
}

// Init opens the file, also while other sidecars create it.
func (r *sqliteResolver) Init(ctx context.Context, md contrib.Metadata) error {
	opened, err := sqliteopen.Init(ctx, func() contrib.Resolver { return sqlite.NewResolver(r.log) }, md)
	if err == nil {
		r.Resolver = opened
	}
	return err
}
