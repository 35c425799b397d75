package pluggabletest

import (
	"context"
	"errors"

	contrib "github.com/dapr/components-contrib/state"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/drivers/state/inmemory"
)

// stateStore has no BulkDelete, as many components.
type stateStore struct {
	componentsv1.UnimplementedStateStoreServer
	componentsv1.UnimplementedTransactionalStateStoreServer
	componentsv1.UnimplementedQueriableStateStoreServer
	componentsv1.UnimplementedTransactionalStoreMultiMaxSizeServer
	c *Component
}

func (s stateStore) Init(ctx context.Context, r *componentsv1.InitRequest) (*componentsv1.InitResponse, error) {
	return new(componentsv1.InitResponse), s.c.initialise(ctx, "state", r.GetMetadata())
}

// Features returns only the setting "feature", if there is one.
func (s stateStore) Features(ctx context.Context, _ *componentsv1.FeaturesRequest) (*componentsv1.FeaturesResponse, error) {
	if settings, _ := s.c.of(ctx, "state"); settings["feature"] != "" {
		return &componentsv1.FeaturesResponse{Features: []string{settings["feature"]}}, nil
	}
	return &componentsv1.FeaturesResponse{Features: []string{"ETAG", "TRANSACTIONAL", "TTL", "QUERY_API"}}, nil
}

func (stateStore) MultiMaxSize(context.Context, *componentsv1.MultiMaxSizeRequest) (*componentsv1.MultiMaxSizeResponse, error) {
	return &componentsv1.MultiMaxSizeResponse{MaxSize: 200}, nil
}

// store returns the database. Components with the same setting "database" share it.
func (s stateStore) store(ctx context.Context) (contrib.Store, error) {
	settings, err := s.c.of(ctx, "state")
	if err != nil {
		return nil, err
	}
	s.c.mu.Lock()
	defer s.c.mu.Unlock()
	name := settings["database"]
	if s.c.stores[name] == nil {
		driver := inmemory.New(nil)
		if err := driver.Init(context.WithoutCancel(ctx), contrib.Metadata{}); err != nil {
			return nil, err
		}
		s.c.stores[name] = driver
	}
	return s.c.stores[name], nil
}

// coded returns the error that the protocol wants for wrong etags.
func coded(err error) error {
	var etag *contrib.ETagError
	if !errors.As(err, &etag) {
		return err
	}
	code := codes.FailedPrecondition
	if etag.Kind() == contrib.ETagInvalid {
		code = codes.InvalidArgument
	}
	s, err := status.New(code, etag.Error()).WithDetails(&errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{{Field: "etag"}}})
	if err != nil {
		return err
	}
	return s.Err()
}

var consistencies = map[componentsv1.StateOptions_StateConsistency]string{
	componentsv1.StateOptions_CONSISTENCY_EVENTUAL: contrib.Eventual, componentsv1.StateOptions_CONSISTENCY_STRONG: contrib.Strong,
}

var concurrencies = map[componentsv1.StateOptions_StateConcurrency]string{
	componentsv1.StateOptions_CONCURRENCY_FIRST_WRITE: contrib.FirstWrite, componentsv1.StateOptions_CONCURRENCY_LAST_WRITE: contrib.LastWrite,
}

func etag(e *componentsv1.Etag) *string {
	if e == nil {
		return nil
	}
	return &e.Value
}

func set(r *componentsv1.SetRequest) contrib.SetRequest {
	return contrib.SetRequest{Key: r.GetKey(), Value: r.GetValue(), ETag: etag(r.GetEtag()), Metadata: r.GetMetadata(), Options: contrib.SetStateOption{
		Concurrency: concurrencies[r.GetOptions().GetConcurrency()], Consistency: consistencies[r.GetOptions().GetConsistency()],
	}}
}

func remove(r *componentsv1.DeleteRequest) contrib.DeleteRequest {
	return contrib.DeleteRequest{Key: r.GetKey(), ETag: etag(r.GetEtag()), Metadata: r.GetMetadata(), Options: contrib.DeleteStateOption{
		Concurrency: concurrencies[r.GetOptions().GetConcurrency()], Consistency: consistencies[r.GetOptions().GetConsistency()],
	}}
}

func (s stateStore) Get(ctx context.Context, r *componentsv1.GetRequest) (*componentsv1.GetResponse, error) {
	db, err := s.store(ctx)
	if err != nil {
		return nil, err
	}
	got, err := db.Get(ctx, &contrib.GetRequest{Key: r.GetKey(), Metadata: r.GetMetadata()})
	if err != nil || got == nil {
		return new(componentsv1.GetResponse), err
	}
	response := &componentsv1.GetResponse{Data: got.Data, Metadata: got.Metadata}
	if got.ETag != nil {
		response.Etag = &componentsv1.Etag{Value: *got.ETag}
	}
	return response, nil
}

func (s stateStore) Set(ctx context.Context, r *componentsv1.SetRequest) (*componentsv1.SetResponse, error) {
	db, err := s.store(ctx)
	if err != nil {
		return nil, err
	}
	request := set(r)
	return new(componentsv1.SetResponse), coded(db.Set(ctx, &request))
}

func (s stateStore) Delete(ctx context.Context, r *componentsv1.DeleteRequest) (*componentsv1.DeleteResponse, error) {
	db, err := s.store(ctx)
	if err != nil {
		return nil, err
	}
	request := remove(r)
	return new(componentsv1.DeleteResponse), coded(db.Delete(ctx, &request))
}

func (s stateStore) BulkGet(ctx context.Context, r *componentsv1.BulkGetRequest) (*componentsv1.BulkGetResponse, error) {
	all := new(componentsv1.BulkGetResponse)
	for _, item := range r.GetItems() {
		got, err := s.Get(ctx, item)
		if err != nil {
			return nil, err
		}
		all.Items = append(all.Items, &componentsv1.BulkStateItem{Key: item.GetKey(), Data: got.GetData(), Etag: got.GetEtag(), Metadata: got.GetMetadata()})
	}
	return all, nil
}

func (s stateStore) BulkSet(ctx context.Context, r *componentsv1.BulkSetRequest) (*componentsv1.BulkSetResponse, error) {
	var last error
	for _, item := range r.GetItems() {
		if _, err := s.Set(ctx, item); err != nil {
			last = err
		}
	}
	return new(componentsv1.BulkSetResponse), last
}

func (s stateStore) Transact(ctx context.Context, r *componentsv1.TransactionalStateRequest) (*componentsv1.TransactionalStateResponse, error) {
	db, err := s.store(ctx)
	if err != nil {
		return nil, err
	}
	var steps []contrib.TransactionalStateOperation
	for _, o := range r.GetOperations() {
		if o.GetSet() != nil {
			steps = append(steps, set(o.GetSet()))
		} else {
			steps = append(steps, remove(o.GetDelete()))
		}
	}
	return new(componentsv1.TransactionalStateResponse), coded(db.(contrib.TransactionalStore).Multi(ctx, &contrib.TransactionalStateRequest{Operations: steps, Metadata: r.GetMetadata()}))
}

// Query returns the query itself, as the value of a key.
func (stateStore) Query(_ context.Context, r *componentsv1.QueryRequest) (*componentsv1.QueryResponse, error) {
	response := &componentsv1.QueryResponse{Token: r.GetQuery().GetPagination().GetToken(), Metadata: r.GetMetadata()}
	for name, filter := range r.GetQuery().GetFilter() {
		response.Items = append(response.Items, &componentsv1.QueryItem{Key: "app||" + name, Data: filter.GetValue(), Etag: &componentsv1.Etag{Value: "1"}})
	}
	return response, nil
}
