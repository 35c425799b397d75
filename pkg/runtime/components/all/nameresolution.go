package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/drivers/consul"
	"github.com/hyperdapr/dapr/pkg/runtime/nameresolution"
)

func init() {
	newConsul := consul.Factory()
	nameresolution.Drivers.Register("nameresolution.consul", newConsul)
	nameresolution.Drivers.Register("nameresolution.hashicorp.consul", newConsul)
}
