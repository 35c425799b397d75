package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/drivers/nameresolution/consul"
)

func init() {
	newConsul := consul.Factory()
	nameresolution.Drivers.Register("nameresolution.consul", newConsul)
	nameresolution.Drivers.Register("nameresolution.hashicorp.consul", newConsul)
}
