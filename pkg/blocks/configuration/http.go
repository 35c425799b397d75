package configuration

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
)

// group is the name of the operations in the Configuration's spec.api.
const group = "configuration"

var keyParams = jsonbody.Params([]string{"key"})

// Routes returns the HTTP operations.
func (b *Block) Routes() []httpapi.Route {
	var routes []httpapi.Route
	for prefix, version := range map[string]string{"/v1.0": "v1", "/v1.0-alpha1": "v1alpha1"} {
		for _, r := range []httpapi.Route{
			{Path: "/{store}", Name: "GetConfiguration", Handler: b.get},
			{Path: "/{store}/subscribe", Name: "SubscribeConfiguration", Handler: b.subscribe},
			{Path: "/{store}/{id}/unsubscribe", Name: "UnsubscribeConfiguration", Handler: b.unsubscribe},
		} {
			r.Methods, r.Path, r.Group, r.Version, r.MetricSegments = []string{http.MethodGet}, prefix+"/configuration"+r.Path, group, version, 3
			routes = append(routes, r)
		}
	}
	return routes
}

func (b *Block) get(w http.ResponseWriter, r *http.Request) error {
	if err := keyParams.CheckParams(r); err != nil {
		return err
	}
	items, err := b.Get(r.Context(), httpapi.Param(r, "store"), httpapi.QueryAll(r, "key"), httpapi.Metadata(r))
	if err != nil {
		return err
	}
	if len(items) == 0 {
		return httpapi.Empty(w)
	}
	return httpapi.WriteJSON(w, http.StatusOK, items)
}

func (b *Block) subscribe(w http.ResponseWriter, r *http.Request) error {
	if err := keyParams.CheckParams(r); err != nil {
		return err
	}
	id, err := b.SubscribeApp(r.Context(), Request{Store: httpapi.Param(r, "store"), Keys: httpapi.QueryAll(r, "key"), Metadata: httpapi.Metadata(r)})
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]string{"id": id})
}

func (b *Block) unsubscribe(w http.ResponseWriter, r *http.Request) error {
	id := httpapi.Param(r, "id")
	found, err := b.Unsubscribe(httpapi.Param(r, "store"), id)
	if err != nil {
		return err
	}
	if !found {
		return httpapi.WriteJSON(w, http.StatusInternalServerError, map[string]string{"message": unknownID(id)})
	}
	return httpapi.WriteJSON(w, http.StatusOK, map[string]bool{"ok": true})
}
