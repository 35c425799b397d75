// Package vector is the building block that stores vectors in collections, and finds those closest to a query.
//
// Collections have no prefix: apps that use the same database share them.
package vector

import (
	"cmp"
	"context"
	"log/slog"
	"slices"

	"github.com/dapr/components-contrib/metadata"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/hyperdapr/dapr/pkg/blocks/retrieval"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	pb "github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// category names the block in component types, API lists, metrics and errors.
const category = "vector"

// The operations in the metrics: each is an index of the names in New.
const (
	opCreateCollection = iota
	opGetCollection
	opListCollections
	opDeleteCollection
	opUpsert
	opGet
	opDelete
	opQuery
	opBatchQuery
	opList
)

// Options configures a Block. Only Namespace and Hooks are optional.
type Options struct {
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of stores.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
}

// Block serves the vector API. All errors of its operations are *apierror.Error. It is safe for concurrent use.
type Block struct {
	hooks      testhooks.Hooks
	rules      *resiliency.Rules
	log        *slog.Logger
	metrics    *telemetry.ComponentMetrics
	stores     *component.Set[*store]
	rejections *retrieval.Rejections
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
)

type store struct {
	Driver
	name       string
	target     *outbound.Target
	disposable bool // it belongs to a run of "dapr test"
	reset      retrieval.Reset
}

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{hooks: o.Hooks, rules: o.Rules, log: telemetry.Scope(o.Log, "dapr.runtime.vector")}
	b.metrics = telemetry.NewComponentMetrics(o.Metrics, category, o.Namespace,
		"create_collection", "get_collection", "list_collections", "delete_collection", "upsert", "get", "delete", "query", "batch_query", "list")
	b.stores = component.NewSet(component.Kind[*store]{Category: category, Check: Drivers.Check, Open: b.openStore, Log: b.log})
	b.rejections = retrieval.NewRejections(category, o.Namespace, b.stores.Declared, o.Rules, o.Metrics, b.log)
	return b
}

// Components returns the owner of the components of type "vector.*".
func (b *Block) Components() component.Owner { return b.stores }

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	driver, err := component.Open(&Drivers, spec, b.log, "vector store", func(d Driver, base metadata.Base) error { return d.Init(ctx, base) })
	if err != nil {
		return nil, err
	}
	target := outbound.ToComponent(b.rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver)
	target.Final = retrieval.Final
	return &store{Driver: driver, name: spec.Name, target: target, disposable: testhooks.Disposable(b.hooks, spec)}, nil
}

// request is a message that names a store.
type request interface {
	proto.Message
	GetStoreName() string
}

// with calls serve with the store of a request, after it has checked the name of the collection, if there is one.
func with[Response any](b *Block, in request, serve func(*store) (*Response, error)) (*Response, error) {
	open, err := b.stores.Get(in.GetStoreName())
	if err != nil {
		return nil, component.Explain(err, errNotReady, errNotConfigured, errNotFound)
	}
	defer open.Release()
	if named, ok := in.(interface{ GetCollection() string }); ok {
		if m := retrieval.CheckName("collection", named.GetCollection(), maxNameBytes); m != nil {
			return nil, open.Component.invalid(m)
		}
	}
	if m := retrieval.CheckUnderstood(in); m != nil {
		return nil, open.Component.invalid(m)
	}
	return serve(open.Component)
}

// CreateCollection creates an empty collection. Its metric is Cosine unless the request has another.
func (b *Block) CreateCollection(ctx context.Context, in *pb.CreateCollectionRequestAlpha1) (*emptypb.Empty, error) {
	return with(b, in, func(s *store) (*emptypb.Empty, error) {
		if n := in.GetDimensions(); n == 0 || n > MaxDimensions {
			return nil, s.invalid(retrieval.Mistakef("dimensions", "dimensions is %d: set it to the length of your vectors, from 1 to %d", n, MaxDimensions))
		}
		if m := checkMetric("metric", in.GetMetric()); m != nil {
			return nil, s.invalid(m)
		}
		shape := Shape{Dimensions: int(in.GetDimensions()), Metric: cmp.Or(in.GetMetric(), Cosine)}
		return new(emptypb.Empty), retrieval.Create(ctx, retrieval.Patient(s.target, s.Driver), opCreateCollection, func(ctx context.Context) error {
			return s.create(ctx, in.GetCollection(), shape, in.GetMetadata())
		})
	})
}

// GetCollection describes a collection.
func (b *Block) GetCollection(ctx context.Context, in *pb.GetCollectionRequestAlpha1) (*pb.GetCollectionResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.GetCollectionResponseAlpha1, error) {
		info, err := retrieval.Describe(ctx, s.target, opGetCollection, func(ctx context.Context) (Info, error) { return s.GetCollection(ctx, in.GetCollection()) })
		if err != nil {
			return nil, err
		}
		return &pb.GetCollectionResponseAlpha1{
			Collection: in.GetCollection(), RecordCount: info.Records, Properties: info.Properties, Dimensions: uint32(info.Dimensions), Metric: info.Metric,
		}, nil
	})
}

// ListCollections returns the sorted names of a store's collections.
func (b *Block) ListCollections(ctx context.Context, in *pb.ListCollectionsRequestAlpha1) (*pb.ListCollectionsResponseAlpha1, error) {
	return with(b, in, func(s *store) (*pb.ListCollectionsResponseAlpha1, error) {
		names, err := outbound.Call(ctx, s.target, opListCollections, s.ListCollections)
		if err != nil {
			return nil, retrieval.FromDriver(err)
		}
		return &pb.ListCollectionsResponseAlpha1{Collections: slices.Sorted(slices.Values(names))}, nil
	})
}

// DeleteCollection deletes a collection with its records.
func (b *Block) DeleteCollection(ctx context.Context, in *pb.DeleteCollectionRequestAlpha1) (*emptypb.Empty, error) {
	return with(b, in, func(s *store) (*emptypb.Empty, error) {
		return new(emptypb.Empty), retrieval.Delete(ctx, retrieval.Patient(s.target, s.Driver), opDeleteCollection, func(ctx context.Context) error {
			return s.DeleteCollection(ctx, in.GetCollection())
		})
	})
}
