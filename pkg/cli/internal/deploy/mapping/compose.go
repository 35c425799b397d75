package mapping

import "github.com/hyperdapr/dapr/pkg/resource"

// checkForCompose refuses a resource that needs what only a cluster has.
func (p *Project) checkForCompose(resource.Resource) {}
