// Package conversation is the building block that lets apps talk to large language models.
package conversation

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/conversation"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of models.
var Drivers = component.Registry[contrib.Conversation]{Settings: []string{"cacheTTL", "responseCacheTTL"}}

// Options configures a Block. Only Namespace and Tracer are optional.
type Options struct {
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Rules are the declared policies for calls of models.
	Rules   *resiliency.Rules
	Tracer  *tracing.Tracer
	Log     *slog.Logger
	Metrics *telemetry.Metrics
}

// Block passes the messages of the app to models. All errors of its operations are
// *apierror.Error. It is safe for concurrent use.
type Block struct {
	o        Options
	log      *slog.Logger
	spelling *nearmiss.Checker
	metrics  *telemetry.ComponentMetrics
	tokens   *tokenMetrics
	models   *component.Set[*model]
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
)

type model struct {
	contrib.Conversation
	target *outbound.Target
	cache  *cache // nil if the component does not want one
	about  about
}

// New returns a Block without models. Components opens them.
func New(o Options) *Block {
	b := &Block{o: o, log: telemetry.Scope(o.Log, "dapr.runtime.conversation"), metrics: newMetrics(o.Metrics, o.Namespace)}
	b.spelling = nearmiss.New(b.log, nearmiss.Names{Of: "the metadata of a conversation", AnyCase: []string{"reasoningEffort"}})
	b.tokens = newTokenMetrics(o.Metrics, o.Namespace)
	b.models = component.NewSet(component.Kind[*model]{
		Category: "conversation", Check: Drivers.Check, Open: b.openModel, Log: b.log,
	})
	return b
}

// Components returns the owner of the components of type "conversation.*".
func (b *Block) Components() component.Owner { return b.models }

func (b *Block) openModel(ctx context.Context, spec component.Spec) (*model, error) {
	cache, err := newCache(spec)
	if err != nil {
		return nil, err
	}
	driver, err := b.openDriver(ctx, spec, func(d contrib.Conversation, base contribmetadata.Base) error {
		maps.DeleteFunc(base.Properties, func(name, _ string) bool { // otherwise the driver has a cache too
			return slices.ContainsFunc(Drivers.Settings, func(own string) bool { return strings.EqualFold(own, name) })
		})
		return d.Init(ctx, contrib.Metadata{Base: base})
	})
	if err != nil {
		return nil, err
	}
	target := outbound.ToComponent(b.o.Rules, spec, Drivers.ObeysContext(spec), b.metrics.Of(spec.Name))
	target.Final = modelapi.IsFinal
	return &model{driver, target, cache, describe(spec)}, nil
}

// Converse sends the messages of all inputs to a model, and returns its response.
func (b *Block) Converse(ctx context.Context, in *runtimev1.ConversationRequestAlpha2) (*runtimev1.ConversationResponseAlpha2, error) {
	b.spelling.Check(in.GetMetadata())
	open, err := b.models.Get(in.GetName())
	if err != nil {
		return nil, component.Explain(err, errNotReady, nil, errNotFound)
	}
	defer open.Release()
	req, err := newRequest(in)
	if err != nil {
		return nil, err
	}
	limit, err := maxTokens(in)
	if err != nil {
		return nil, err
	}
	ctx = modelapi.WithTokenLimit(ctx, limit)
	span := startSpan(ctx, b.o.Tracer, open.Component.about, req)
	cache, key := open.Component.cache, ""
	if cache != nil {
		key = keyOf(in)
		if response := cache.get(key); response != nil {
			span.responded(response, in.GetScrubPii(), true)
			return response, nil
		}
	}
	resp, err := outbound.Call(ctx, open.Component.target, opConverse, func(ctx context.Context) (*contrib.Response, error) {
		attempt := *req // drivers change the request
		attempt.Metadata = maps.Clone(req.Metadata)
		resp, err := open.Component.Converse(ctx, &attempt)
		b.tokens.count(open.Component.about, resp) // a useless response is paid too
		if err == nil && in.GetToolChoice() == "required" && isEmpty(resp) {
			err = errors.New("the model returned neither a text nor a tool call, although it must call a tool")
		}
		span.attempted(err)
		return resp, err
	})
	if err != nil {
		span.failed(err)
		return nil, errInvoke(in.GetName(), err)
	}
	response := newResponse(resp, in.GetScrubPii())
	response.ContextId = cmp.Or(response.ContextId, in.ContextId)
	span.responded(response, in.GetScrubPii(), false)
	if cache != nil {
		cache.put(key, response)
	}
	return response, nil
}
