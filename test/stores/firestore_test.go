package stores

import (
	"context"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"cloud.google.com/go/datastore/apiv1/datastorepb"
	"github.com/dapr/components-contrib/state/gcp/firestore"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
)

// datastore is a mock of Firestore in Datastore mode, with one kind of entities.
type datastore struct {
	datastorepb.UnimplementedDatastoreServer

	entities sync.Map // by name
}

func (d *datastore) Lookup(_ context.Context, r *datastorepb.LookupRequest) (*datastorepb.LookupResponse, error) {
	key := r.GetKeys()[0]
	if entity, ok := d.entities.Load(key.GetPath()[0].GetName()); ok {
		return &datastorepb.LookupResponse{Found: []*datastorepb.EntityResult{{Entity: entity.(*datastorepb.Entity)}}}, nil
	}
	return &datastorepb.LookupResponse{Missing: []*datastorepb.EntityResult{{Entity: &datastorepb.Entity{Key: key}}}}, nil
}

func (d *datastore) Commit(_ context.Context, r *datastorepb.CommitRequest) (*datastorepb.CommitResponse, error) {
	mutation := r.GetMutations()[0]
	if entity := mutation.GetUpsert(); entity != nil {
		d.entities.Store(entity.GetKey().GetPath()[0].GetName(), entity)
	} else {
		d.entities.Delete(mutation.GetDelete().GetPath()[0].GetName())
	}
	return &datastorepb.CommitResponse{MutationResults: []*datastorepb.MutationResult{{}}}, nil
}

// RunQuery supports only a lower bound for the key, with a limit.
func (d *datastore) RunQuery(_ context.Context, r *datastorepb.RunQueryRequest) (*datastorepb.RunQueryResponse, error) {
	filter := r.GetQuery().GetFilter().GetPropertyFilter()
	bound := filter.GetValue().GetKeyValue().GetPath()[0].GetName()
	if filter.GetOp() == datastorepb.PropertyFilter_GREATER_THAN {
		bound += "\x00"
	}
	found := make(map[string]*datastorepb.Key)
	for name, entity := range d.entities.Range {
		if name.(string) >= bound {
			found[name.(string)] = entity.(*datastorepb.Entity).GetKey()
		}
	}
	batch := &datastorepb.QueryResultBatch{MoreResults: datastorepb.QueryResultBatch_NO_MORE_RESULTS}
	for _, name := range slices.Sorted(maps.Keys(found))[:min(len(found), int(r.GetQuery().GetLimit().GetValue()))] {
		batch.EntityResults = append(batch.EntityResults, &datastorepb.EntityResult{Entity: &datastorepb.Entity{Key: found[name]}})
	}
	return &datastorepb.RunQueryResponse{Batch: batch}, nil
}

// Settings of state.gcp.firestore: noIndex.
func TestFirestoreOnMock(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	datastorepb.RegisterDatastoreServer(server, new(datastore))
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	// With these, the client needs no credentials, and never asks the metadata service of a cloud.
	t.Setenv("DATASTORE_EMULATOR_HOST", listener.Addr().String())
	t.Setenv("GCE_METADATA_HOST", listener.Addr().String())

	s := spec("state.gcp.firestore", "v1", map[string]string{"project_id": "tests"})
	statetest.Run(t, s, statetest.ETags, statetest.Transactions, statetest.TTL, statetest.LargeValues)
	wantCapacity(t, s, sized(1500), sized(1501))

	c, large := newClient(t, s), strings.Repeat("x", 1501)
	shareValues(t, c, openLibrary(t, firestore.NewFirestoreStateStore, s))
	wantRule(t, c.save(bytesValue("large", large)), "noIndex")
	require.NoError(t, newClient(t, with(s, "noIndex", "true")).save(bytesValue("large", large)))
	c.want("large", large)
	wantRule(t, newClient(t, with(s, "keyPrefix", "none")).save(jsonValue("__key__", `1`)), "two underscores")
}
