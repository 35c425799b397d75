package secret

import (
	"net/http"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// group is the name of the operations in the Configuration's spec.api. errorCategory
// is a label of the metrics.
const (
	group         = "secrets"
	errorCategory = "secret"
)

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	route := func(path, name string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{http.MethodGet}, Path: path, Group: group, Version: "v1", ErrorCategory: errorCategory,
			MetricSegments: 3, Name: name, Handler: h, // no metric series for each secret
			YieldsToApp: strings.HasSuffix(path, "{key...}"),
		}
	}
	return []httpapi.Route{
		route("/v1.0/secrets/{store}/bulk", "GetBulkSecret", b.getBulkSecret),
		route("/v1.0/secrets/{store}/{key}", "GetSecret", b.getSecret),
		route("/v1.0/secrets/{store}/{key...}", "GetSecret", b.getSecret),
	}
}

func (b *Block) getSecret(w http.ResponseWriter, r *http.Request) error {
	values, err := b.Get(r.Context(), httpapi.Param(r, "store"), httpapi.Param(r, "key"), httpapi.Metadata(r))
	if err != nil {
		return err
	}
	if values == nil {
		return httpapi.Empty(w)
	}
	return httpapi.WriteJSON(w, http.StatusOK, values)
}

func (b *Block) getBulkSecret(w http.ResponseWriter, r *http.Request) error {
	secrets, err := b.BulkGet(r.Context(), httpapi.Param(r, "store"), httpapi.Metadata(r))
	if err != nil {
		return err
	}
	if secrets == nil {
		return httpapi.Empty(w)
	}
	return httpapi.WriteJSON(w, http.StatusOK, secrets)
}
