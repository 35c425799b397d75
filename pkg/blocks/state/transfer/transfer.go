// Package transfer is the sidecar's part of "dapr state export" and "dapr state import".
package transfer

import (
	"bytes"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// transfer serves "dapr state export" and "dapr state import".
type transfer struct {
	stores        store.Set
	checkWorkflow func(instance, key string, clearValue []byte) error
	// overlaps has an *overlap by the name of each store whose check has begun.
	overlaps sync.Map
	// snapshots has a driver.Snapshot by the name of each store, until it is read.
	snapshots sync.Map
	// An import works on one store at a time, so all stores share these sizes.
	reads, writes partSize
}

// Routes returns the operations for the stores of an app. state.Block.TransferRoutes says who may serve them, and
// describes checkWorkflow. group is their name in the Configuration's spec.api.
func Routes(stores store.Set, group string, checkWorkflow func(instance, key string, clearValue []byte) error) []httpapi.Route {
	t := &transfer{stores: stores, checkWorkflow: checkWorkflow}
	route := func(method, path, name string, h httpapi.HandlerFunc) httpapi.Route {
		return httpapi.Route{
			Methods: []string{method}, Path: stateapi.StoresPath + path, Group: group, Version: "v1alpha1", Name: name,
			Handler: h, AlwaysAllowed: true, NeedsToken: true, Untraced: true,
		}
	}
	const ofStore = "/{store}/"
	routes := []httpapi.Route{
		route(http.MethodGet, "", "DescribeStateStores", t.serveStores),
		route(http.MethodGet, ofStore+stateapi.ReadRows, "ExportStateRows", t.withStore(t.serveRows)),
		route(http.MethodPost, ofStore+stateapi.TakeSnapshot, "ExportStateRows", t.withStore(t.takeSnapshot)),
		route(http.MethodGet, ofStore+stateapi.ReadSnapshot, "ExportStateRows", t.withStore(t.serveSnapshot)),
		route(http.MethodPost, ofStore+stateapi.CheckActors, "ImportStateRows", t.withStore(t.serveActorCheck)),
		route(http.MethodGet, ofStore+stateapi.ListKeys, "ImportStateRows", t.withStore(serveKeys)),
		route(http.MethodPost, ofStore+stateapi.Identify, "ExportStateRows", t.withStore(serveIdentify)),
		route(http.MethodPost, ofStore+stateapi.Mark, "ImportStateRows", t.withStore(t.serveMark)),
		route(http.MethodPost, ofStore+stateapi.Unmark, "ImportStateRows", t.withStore(t.serveUnmark)),
	}
	for _, step := range []string{
		stateapi.CheckRows, stateapi.WriteRows, stateapi.OverwriteRows, stateapi.CompareRows,
		stateapi.CountLeftovers, stateapi.DeleteLeftovers,
	} {
		routes = append(routes, route(http.MethodPost, ofStore+step, "ImportStateRows", t.withStore(t.batchHandler(step))))
	}
	return routes
}

type openStoreHandler func(http.ResponseWriter, *http.Request, *store.Store) error

func (t *transfer) withStore(h openStoreHandler) httpapi.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) error {
		s, release, err := t.stores.Acquire(httpapi.Param(r, "store"))
		if err != nil {
			return err
		}
		defer release()
		return h(w, r, patient(s, throttleRetries))
	}
}

func (t *transfer) serveStores(w http.ResponseWriter, r *http.Request) error {
	stores := []stateapi.Store{}
	for _, name := range t.stores.Names() {
		s, release, err := t.stores.Acquire(name)
		if err != nil {
			return err
		}
		stores = append(stores, stateapi.Store{
			Name: name, Type: s.Kind, Shared: !s.HasOwnPrefix(), Actors: s.ForActors && s.FitsActors(), Lists: s.CanList(), Volatile: s.Volatile, Encrypted: s.Cipher != nil,
			Snapshots: s.Can.Snapshotter != nil,
		})
		describeTable(r.Context(), patient(s, briefRetries), &stores[len(stores)-1])
		release()
	}
	return httpapi.WriteJSON(w, http.StatusOK, stores)
}

func (t *transfer) serveRows(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	if !s.CanList() {
		return stateerr.NoKeys(s.Name)
	}
	return t.export(w, r, s, nil)
}

func (t *transfer) batchHandler(step string) openStoreHandler {
	return func(w http.ResponseWriter, r *http.Request, s *store.Store) error {
		// ReadBody would copy a batch several times while its buffer grows.
		var body bytes.Buffer
		body.Grow(int(min(r.ContentLength, stateapi.UsualBatchBytes)) + bytes.MinRead)
		if _, err := body.ReadFrom(r.Body); err != nil {
			return errBatch(err)
		}
		rows, err := stateapi.DecodeBatch(body.Bytes())
		if err != nil {
			return errBatch(err)
		}
		var result stateapi.RowsResult
		if step == stateapi.CountLeftovers || step == stateapi.DeleteLeftovers {
			result, err = t.leftovers(r.Context(), s, step, rows)
		} else {
			result, err = t.importRows(r.Context(), s, step, r.URL.Query(), rows)
		}
		if err != nil {
			return err
		}
		return httpapi.WriteJSON(w, http.StatusOK, result)
	}
}

func errBatch(err error) error {
	return apierror.New(stateerr.CodeMalformed, http.StatusBadRequest, codes.InvalidArgument, "cannot read the rows: %w", err)
}

func (t *transfer) serveActorCheck(w http.ResponseWriter, r *http.Request, s *store.Store) error {
	defer t.overlaps.Delete(s.Name)
	result, err := t.overlapOf(s).extraRows(r.Context(), s.NewScan())
	if err != nil {
		return err
	}
	return httpapi.WriteJSON(w, http.StatusOK, result)
}

func (t *transfer) overlapOf(s *store.Store) *overlap {
	o, _ := t.overlaps.LoadOrStore(s.Name, new(overlap))
	return o.(*overlap)
}
