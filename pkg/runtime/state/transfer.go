package state

import (
	"bytes"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/apierror"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// transfer serves "dapr state export" and "dapr state import".
type transfer struct {
	block         *Block
	checkWorkflow func(instance, key string, clearValue []byte) error
	// overlaps has an *overlap by the name of each store whose check has begun.
	overlaps sync.Map
}

// TransferRoutes returns the operations that export and import rows. They bypass the fences of actors, so only a sidecar
// that runs nothing of the app may serve them, and only with an API token.
//
// checkWorkflow may be nil. Before an import, it is called concurrently with the metadata and the certificates of each
// workflow instance. Its error refuses the import.
func (b *Block) TransferRoutes(checkWorkflow func(instance, key string, clearValue []byte) error) []httpapi.Route {
	t := &transfer{block: b, checkWorkflow: checkWorkflow}
	route := func(method, path, name string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: statetransfer.StoresPath + path, Group: group, Version: "v1alpha1", Name: name,
			Handler: h, AlwaysAllowed: true, NeedsToken: true, Untraced: true,
		}
	}
	const ofStore = "/{store}/"
	routes := []httpapi.Route{
		route(http.MethodGet, "", "DescribeStateStores", t.serveStores),
		route(http.MethodGet, ofStore+statetransfer.ReadRows, "ExportStateRows", t.withStore(t.serveRows)),
		route(http.MethodPost, ofStore+statetransfer.CheckActors, "ImportStateRows", t.withStore(t.serveActorCheck)),
	}
	for _, step := range []string{statetransfer.CheckRows, statetransfer.WriteRows, statetransfer.OverwriteRows, statetransfer.CompareRows} {
		routes = append(routes, route(http.MethodPost, ofStore+step, "ImportStateRows", t.withStore(t.batchHandler(step))))
	}
	return routes
}

type openStoreHandler func(http.ResponseWriter, *http.Request, *store) error

func (t *transfer) withStore(h openStoreHandler) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		open, err := t.block.open(httpapi.Param(r, "store"))
		if err != nil {
			return err
		}
		defer open.Release()
		return h(w, r, open.Component)
	}
}

func (t *transfer) serveStores(w http.ResponseWriter, _ *http.Request) error {
	b := t.block
	stores := []statetransfer.Store{}
	for _, name := range b.stores.Names() {
		open, err := b.open(name)
		if err != nil {
			return err
		}
		s := open.Component
		own := s.prefix == b.appID+separator || s.prefix == b.namespace+"."+b.appID+separator
		stores = append(stores, statetransfer.Store{
			Name: name, Type: s.kind, Shared: !own, Actors: s.forActors && s.fitsActors(), Lists: s.canList(), Volatile: s.volatile, Encrypted: s.cipher != nil,
		})
		open.Release()
	}
	return httpapi.WriteJSON(w, http.StatusOK, stores)
}

func (t *transfer) serveRows(w http.ResponseWriter, r *http.Request, s *store) error {
	if !s.canList() {
		return errNoKeys(s.name)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	stream := statetransfer.StreamWriter{To: w}
	_ = stream.End(t.block.exportRows(r.Context(), s, stream.Add)) // It fails only if the client has gone.
	return nil
}

func (t *transfer) batchHandler(step string) openStoreHandler {
	return func(w http.ResponseWriter, r *http.Request, s *store) error {
		// ReadBody would copy a batch several times while its buffer grows.
		var body bytes.Buffer
		body.Grow(int(min(r.ContentLength, statetransfer.UsualBatchBytes)) + bytes.MinRead)
		if _, err := body.ReadFrom(r.Body); err != nil {
			return errBatch(err)
		}
		rows, err := statetransfer.DecodeBatch(body.Bytes())
		if err != nil {
			return errBatch(err)
		}
		result, err := t.importRows(r.Context(), s, step, rows)
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, result)
	}
}

func errBatch(err error) error {
	return apierror.New(codeMalformed, http.StatusBadRequest, codes.InvalidArgument, "cannot read the rows: %w", err)
}

func (t *transfer) serveActorCheck(w http.ResponseWriter, r *http.Request, s *store) error {
	defer t.overlaps.Delete(s.name)
	result, err := t.overlapOf(s).extraRows(r.Context(), t.block.newScan(s))
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, result)
}

func (t *transfer) overlapOf(s *store) *overlap {
	o, _ := t.overlaps.LoadOrStore(s.name, new(overlap))
	return o.(*overlap)
}
