package components

import (
	"context"

	contrib "github.com/dapr/components-contrib/nameresolution"
	"github.com/dapr/components-contrib/nameresolution/mdns"
	"github.com/dapr/components-contrib/nameresolution/nameformat"
	"github.com/dapr/components-contrib/nameresolution/sqlite"
	kitlogger "github.com/dapr/kit/logger"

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

type sqliteResolver struct{ contrib.Resolver }

func newSQLiteResolver(log kitlogger.Logger) contrib.Resolver {
	return sqliteResolver{sqlite.NewResolver(log)}
}

// Init ignores the end of ctx. If that comes during its migration, the driver cannot roll back, and keeps the file
// locked. It has time limits of its own.
func (r sqliteResolver) Init(ctx context.Context, md contrib.Metadata) error {
	return r.Resolver.Init(context.WithoutCancel(ctx), md)
}
