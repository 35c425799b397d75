package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/meilisearch"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/vector"
)

func init() {
	search.Drivers.Register("search.meilisearch", meilisearch.NewSearch)
	vector.Drivers.Register("vector.meilisearch", meilisearch.NewVector)
}
