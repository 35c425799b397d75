package drivers

import (
	"github.com/dapr/components-contrib/nameresolution/mdns"
	"github.com/dapr/components-contrib/nameresolution/nameformat"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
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
