package pluggable

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"strconv"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// stateStore implements contrib.Store, contrib.TransactionalStore, contrib.TransactionalStoreMultiMaxSize and
// contrib.Querier. Its features say which of them work.
type stateStore struct {
	*link
	features      []contrib.Feature
	maxOperations int
	queries       bool
}

// NewStateStore returns the driver of a state store.
func NewStateStore(spec component.Spec, log *slog.Logger) contrib.Store {
	return &stateStore{link: newLink(spec, log)}
}

// Init implements contrib.Store.
func (s *stateStore) Init(ctx context.Context, m contrib.Metadata) error {
	c, err := s.connect(ctx, func(ctx context.Context, c *session) error {
		if err := c.need("StateStore"); err != nil {
			return err
		}
		_, err := callIn(ctx, c, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.Init,
			&componentsv1.InitRequest{Metadata: &componentsv1.MetadataRequest{Properties: m.Properties}})
		return err
	})
	if err != nil {
		return err
	}
	features, err := featuresOf(ctx, c, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.Features)
	if err != nil {
		return err
	}
	for _, f := range features {
		if service := optionalServices[contrib.Feature(f)]; service == "" || c.has(service) {
			s.features = append(s.features, contrib.Feature(f))
		}
	}
	s.queries = c.has(optionalServices[contrib.FeatureQueryAPI])
	if !c.has("TransactionalStoreMultiMaxSize") {
		return nil
	}
	limit, err := callIn(ctx, c, componentsv1.NewTransactionalStoreMultiMaxSizeClient,
		componentsv1.TransactionalStoreMultiMaxSizeClient.MultiMaxSize, new(componentsv1.MultiMaxSizeRequest))
	s.maxOperations = int(limit.GetMaxSize())
	return err
}

// optionalServices are those without which a feature cannot work.
var optionalServices = map[contrib.Feature]string{
	contrib.FeatureTransactional: "TransactionalStateStore",
	contrib.FeatureQueryAPI:      "QueriableStateStore",
}

// Features implements contrib.Store.
func (s *stateStore) Features() []contrib.Feature { return s.features }

// AnswersQueries reports whether the component has the service for queries. It need not list QUERY_API as well.
func (s *stateStore) AnswersQueries() bool { return s.queries }

// MultiMaxSize implements contrib.TransactionalStoreMultiMaxSize.
func (s *stateStore) MultiMaxSize() int { return s.maxOperations }

// GetComponentMetadata implements contrib.Store. Only the component knows its settings.
func (*stateStore) GetComponentMetadata() metadata.MetadataMap { return nil }

// Get implements contrib.Store.
func (s *stateStore) Get(ctx context.Context, r *contrib.GetRequest) (*contrib.GetResponse, error) {
	got, err := call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.Get, getRequest(r))
	if err != nil {
		return nil, err
	}
	return &contrib.GetResponse{Data: got.GetData(), ETag: etagFrom(got.GetEtag()), Metadata: got.GetMetadata(), ContentType: protofield.Optional(got.GetContentType())}, nil
}

// Set implements contrib.Store.
func (s *stateStore) Set(ctx context.Context, r *contrib.SetRequest) error {
	request, err := setRequest(r)
	if err != nil {
		return err
	}
	_, err = call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.Set, request)
	return stateError(err)
}

// Delete implements contrib.Store.
func (s *stateStore) Delete(ctx context.Context, r *contrib.DeleteRequest) error {
	_, err := call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.Delete, deleteRequest(r))
	return stateError(err)
}

// BulkGet implements contrib.Store.
func (s *stateStore) BulkGet(ctx context.Context, requests []contrib.GetRequest, o contrib.BulkGetOpts) ([]contrib.BulkGetResponse, error) {
	request := &componentsv1.BulkGetRequest{Options: &componentsv1.BulkGetRequestOptions{Parallelism: int64(o.Parallelism)}}
	for i := range requests {
		request.Items = append(request.Items, getRequest(&requests[i]))
	}
	got, err := call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.BulkGet, request, grpc.MaxCallRecvMsgSize(s.maxResponse()))
	if code(err) == codes.Unimplemented {
		return contrib.DoBulkGet(ctx, requests, o, s.Get)
	}
	var all []contrib.BulkGetResponse
	for _, item := range got.GetItems() {
		all = append(all, contrib.BulkGetResponse{
			Key: item.GetKey(), Data: item.GetData(), ETag: etagFrom(item.GetEtag()), Metadata: item.GetMetadata(),
			Error: item.GetError(), ContentType: protofield.Optional(item.GetContentType()),
		})
	}
	return all, err
}

// BulkSet implements contrib.Store.
func (s *stateStore) BulkSet(ctx context.Context, requests []contrib.SetRequest, o contrib.BulkStoreOpts) error {
	request := &componentsv1.BulkSetRequest{Options: &componentsv1.BulkSetRequestOptions{Parallelism: int64(o.Parallelism)}}
	for i := range requests {
		item, err := setRequest(&requests[i])
		if err != nil {
			return err
		}
		request.Items = append(request.Items, item)
	}
	_, err := call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.BulkSet, request)
	if code(err) == codes.Unimplemented {
		return contrib.DoBulkSetDelete(ctx, requests, s.Set, o)
	}
	return stateError(err)
}

// BulkDelete implements contrib.Store.
func (s *stateStore) BulkDelete(ctx context.Context, requests []contrib.DeleteRequest, o contrib.BulkStoreOpts) error {
	request := &componentsv1.BulkDeleteRequest{Options: &componentsv1.BulkDeleteRequestOptions{Parallelism: int64(o.Parallelism)}}
	for i := range requests {
		request.Items = append(request.Items, deleteRequest(&requests[i]))
	}
	_, err := call(ctx, s.link, componentsv1.NewStateStoreClient, componentsv1.StateStoreClient.BulkDelete, request)
	if code(err) == codes.Unimplemented {
		return contrib.DoBulkSetDelete(ctx, requests, s.Delete, o)
	}
	return stateError(err)
}

// Multi implements contrib.TransactionalStore.
func (s *stateStore) Multi(ctx context.Context, r *contrib.TransactionalStateRequest) error {
	request := &componentsv1.TransactionalStateRequest{Metadata: r.Metadata}
	for _, o := range r.Operations {
		operation := new(componentsv1.TransactionalStateOperation)
		switch o := o.(type) {
		case contrib.SetRequest:
			set, err := setRequest(&o)
			if err != nil {
				return err
			}
			operation.Request = &componentsv1.TransactionalStateOperation_Set{Set: set}
		case contrib.DeleteRequest:
			operation.Request = &componentsv1.TransactionalStateOperation_Delete{Delete: deleteRequest(&o)}
		}
		request.Operations = append(request.Operations, operation)
	}
	_, err := call(ctx, s.link, componentsv1.NewTransactionalStateStoreClient, componentsv1.TransactionalStateStoreClient.Transact, request)
	return stateError(err)
}

// Query implements contrib.Querier.
func (s *stateStore) Query(ctx context.Context, r *contrib.QueryRequest) (*contrib.QueryResponse, error) {
	q := &componentsv1.Query{
		Filter:     make(map[string]*anypb.Any, len(r.Query.Filters)),
		Pagination: &componentsv1.Pagination{Limit: int64(r.Query.Page.Limit), Token: r.Query.Page.Token},
	}
	for name, filter := range r.Query.Filters {
		text, err := json.Marshal(filter)
		if err != nil {
			return nil, err
		}
		q.Filter[name] = &anypb.Any{Value: text} // the protocol wants JSON here
	}
	for _, by := range r.Query.Sort {
		q.Sort = append(q.Sort, &componentsv1.Sorting{Key: by.Key, Order: componentsv1.Sorting_Order(componentsv1.Sorting_Order_value[by.Order])})
	}
	got, err := call(ctx, s.link, componentsv1.NewQueriableStateStoreClient, componentsv1.QueriableStateStoreClient.Query,
		&componentsv1.QueryRequest{Query: q, Metadata: r.Metadata}, grpc.MaxCallRecvMsgSize(s.maxResponse()))
	if err != nil {
		return nil, err
	}
	response := &contrib.QueryResponse{Token: got.GetToken(), Metadata: got.GetMetadata()}
	for _, item := range got.GetItems() {
		response.Results = append(response.Results, contrib.QueryItem{
			Key: item.GetKey(), Data: item.GetData(), ETag: etagFrom(item.GetEtag()), Error: item.GetError(), ContentType: protofield.Optional(item.GetContentType()),
		})
	}
	return response, nil
}

func getRequest(r *contrib.GetRequest) *componentsv1.GetRequest {
	return &componentsv1.GetRequest{Key: r.Key, Metadata: r.Metadata, Consistency: consistencies[r.Options.Consistency]}
}

func setRequest(r *contrib.SetRequest) (*componentsv1.SetRequest, error) {
	set := &componentsv1.SetRequest{Key: r.Key, Etag: etagTo(r.ETag), Metadata: r.Metadata, Options: options(r.Options.Concurrency, r.Options.Consistency)}
	if r.ContentType != nil {
		set.ContentType = *r.ContentType
	}
	switch v := r.Value.(type) {
	case []byte:
		set.Value = v
	case json.RawMessage:
		set.Value = v
	default:
		var err error
		if set.Value, err = json.Marshal(v); err != nil {
			return nil, err
		}
	}
	return set, nil
}

func deleteRequest(r *contrib.DeleteRequest) *componentsv1.DeleteRequest {
	return &componentsv1.DeleteRequest{Key: r.Key, Etag: etagTo(r.ETag), Metadata: r.Metadata, Options: options(r.Options.Concurrency, r.Options.Consistency)}
}

var consistencies = map[string]componentsv1.StateOptions_StateConsistency{
	contrib.Eventual: componentsv1.StateOptions_CONSISTENCY_EVENTUAL,
	contrib.Strong:   componentsv1.StateOptions_CONSISTENCY_STRONG,
}

var concurrencies = map[string]componentsv1.StateOptions_StateConcurrency{
	contrib.FirstWrite: componentsv1.StateOptions_CONCURRENCY_FIRST_WRITE,
	contrib.LastWrite:  componentsv1.StateOptions_CONCURRENCY_LAST_WRITE,
}

func options(concurrency, consistency string) *componentsv1.StateOptions {
	return &componentsv1.StateOptions{Concurrency: concurrencies[concurrency], Consistency: consistencies[consistency]}
}

func etagTo(etag *string) *componentsv1.Etag {
	if etag == nil {
		return nil
	}
	return &componentsv1.Etag{Value: *etag}
}

func etagFrom(etag *componentsv1.Etag) *string { return protofield.Optional(etag.GetValue()) }

// stateError returns the error of the component library that has the meaning of the component's error.
func stateError(err error) error {
	var f *failure
	if !errors.As(err, &f) {
		return err
	}
	for _, detail := range f.status.Details() {
		switch d := detail.(type) {
		case *errdetails.BadRequest:
			for _, v := range d.GetFieldViolations() {
				if kind := etagKind(f, v); kind != "" {
					return contrib.NewETagError(kind, err)
				}
			}
		case *errdetails.BadRequest_FieldViolation: // as Dapr's documentation for Java has it
			if kind := etagKind(f, d); kind != "" {
				return contrib.NewETagError(kind, err)
			}
		case *errdetails.ErrorInfo:
			expected, errExpected := strconv.ParseUint(d.GetMetadata()["expected"], 10, 64)
			affected, errAffected := strconv.ParseUint(d.GetMetadata()["affected"], 10, 64)
			if f.status.Code() == codes.Internal && errExpected == nil && errAffected == nil {
				return contrib.NewBulkDeleteRowMismatchError(expected, affected)
			}
		}
	}
	return err
}

// etagKind says what is wrong with the etag. It returns "" if the error is about something else.
func etagKind(f *failure, v *errdetails.BadRequest_FieldViolation) contrib.ETagErrorKind {
	switch {
	case v.GetField() != "etag":
		return ""
	case f.status.Code() == codes.FailedPrecondition:
		return contrib.ETagMismatch
	case f.status.Code() == codes.InvalidArgument:
		return contrib.ETagInvalid
	}
	return ""
}
