package all

import (
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/meilisearch"
	"github.com/hyperdapr/dapr/pkg/runtime/internal/stores/search"
)

func init() {
	search.Drivers.Register("search.meilisearch", meilisearch.NewSearch)
}
