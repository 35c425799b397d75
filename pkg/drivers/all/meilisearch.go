package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/drivers/search/meilisearch"
)

func init() {
	search.Drivers.Register("search.meilisearch", meilisearch.NewSearch)
	vector.Drivers.Register("vector.meilisearch", meilisearch.NewVector)
}
