// Package search is the building block for full-text search in indexes of JSON documents. Its operations take the
// messages of the gRPC API, whose JSON is the HTTP API. Apps that have the same component share its indexes.
package search

import (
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
	"github.com/hyperdapr/dapr/pkg/runtime/proto119"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Options configures a Block. Namespace and Hooks are optional.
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

// Block serves the search API. All errors of its operations are *apierror.Error. It is safe for concurrent use.
type Block struct {
	o          Options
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
	disposable bool // a reset empties it
	reset      retrieval.Reset
}

// The operations in the metrics: each is an index of the names in New.
const (
	opCreateIndex = iota
	opGetIndex
	opListIndexes
	opDeleteIndex
	opIndexDocuments
	opGetDocuments
	opDeleteDocuments
	opSearch
	opListDocuments
)

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.search")}
	b.metrics = telemetry.NewComponentMetrics(o.Metrics, group, o.Namespace,
		"create_index", "get_index", "list_indexes", "delete_index", "index_documents", "get_documents", "delete_documents", "search", "list_documents")
	b.stores = component.NewSet(component.Kind[*store]{Category: group, Check: Drivers.Check, Open: b.openStore, Log: b.log})
	b.rejections = retrieval.NewRejections(group, o.Namespace, b.stores.Declared, o.Rules, o.Metrics, b.log)
	return b
}

// Components returns the owner of the components of type "search.*".
func (b *Block) Components() component.Owner { return b.stores }

func (b *Block) openStore(ctx context.Context, spec component.Spec) (*store, error) {
	driver, err := component.Open(&Drivers, spec, b.log, "search store", func(d Driver, base metadata.Base) error { return d.Init(ctx, base) })
	if err != nil {
		return nil, err
	}
	s := &store{Driver: driver, name: spec.Name, target: outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name)).WithDriver(driver)}
	s.target.Final = retrieval.Final
	s.disposable = testhooks.Disposable(b.o.Hooks, spec)
	return s, nil
}

// request is a message that names a store and, except for the list, an index.
type request interface {
	proto.Message
	GetStoreName() string
}

// operation returns a function that serves a request with its store.
func operation[In request, Out any](b *Block, serve func(*store, context.Context, In) (Out, error)) func(context.Context, In) (Out, error) {
	return func(ctx context.Context, in In) (none Out, _ error) {
		open, err := b.stores.Get(in.GetStoreName())
		if err != nil {
			return none, component.Explain(err, errNotReady, errNotConfigured, errNotFound)
		}
		defer open.Release()
		if named, ok := any(in).(interface{ GetIndex() string }); ok {
			if m := retrieval.CheckName("index", named.GetIndex(), maxIndexBytes); m != nil {
				return none, open.Component.invalid(m)
			}
		}
		if m := retrieval.CheckUnderstood(in); m != nil {
			return none, open.Component.invalid(m)
		}
		return serve(open.Component, ctx, in)
	}
}

func (s *store) createIndex(ctx context.Context, in *proto119.CreateIndexRequestAlpha1) (*emptypb.Empty, error) {
	return new(emptypb.Empty), retrieval.Create(ctx, retrieval.Patient(s.target, s.Driver), opCreateIndex, func(ctx context.Context) error {
		return s.create(ctx, in.GetIndex(), in.GetMetadata())
	})
}

func (s *store) getIndex(ctx context.Context, in *proto119.GetIndexRequestAlpha1) (*proto119.GetIndexResponseAlpha1, error) {
	index, err := retrieval.Describe(ctx, s.target, opGetIndex, func(ctx context.Context) (Index, error) { return s.GetIndex(ctx, in.GetIndex()) })
	return &proto119.GetIndexResponseAlpha1{Index: in.GetIndex(), DocumentCount: index.Documents, Properties: index.Properties}, err
}

func (s *store) listIndexes(ctx context.Context, _ *proto119.ListIndexesRequestAlpha1) (*proto119.ListIndexesResponseAlpha1, error) {
	names, err := outbound.Call(ctx, s.target, opListIndexes, s.ListIndexes)
	slices.Sort(names)
	return &proto119.ListIndexesResponseAlpha1{Indexes: names}, retrieval.FromDriver(err)
}

func (s *store) deleteIndex(ctx context.Context, in *proto119.DeleteIndexRequestAlpha1) (*emptypb.Empty, error) {
	return new(emptypb.Empty), retrieval.Delete(ctx, retrieval.Patient(s.target, s.Driver), opDeleteIndex, func(ctx context.Context) error {
		return s.DeleteIndex(ctx, in.GetIndex())
	})
}
