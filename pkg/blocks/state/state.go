// Package state is the building block that saves an app's values under keys.
//
// Block implements key prefixes, etags, encryption and metrics for all stores. The
// HTTP and gRPC handlers only decode requests and encode responses.
package state

import (
	"fmt"
	"log/slog"
	"slices"
	"sync"

	contrib "github.com/dapr/components-contrib/state"

	"github.com/hyperdapr/dapr/pkg/blocks/state/rekey"
	"github.com/hyperdapr/dapr/pkg/blocks/state/stateerr"
	"github.com/hyperdapr/dapr/pkg/blocks/state/store"
	"github.com/hyperdapr/dapr/pkg/blocks/state/transfer"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/runtime/block"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/jsonbody"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// Drivers lists the compiled-in drivers of state stores.
var Drivers = component.Registry[contrib.Store]{Settings: []string{
	"actorStateStore", "keyPrefix", store.PrimaryKey, store.SecondaryKey, store.OldKeys, store.EncryptActors,
	"outboxDiscardWhenMissingState", "outboxInternalTopic", "outboxPublishPubsub", "outboxPublishTopic", "outboxPubsub",
}}

// Options configures a Block. Only Namespace is optional, and Broker if no store has an outbox.
type Options struct {
	// AppID is the default prefix of keys.
	AppID string
	// Namespace is the app's namespace. It is empty outside Kubernetes.
	Namespace string
	// Broker publishes the events of transactions.
	Broker Broker
	// Rules are the declared policies for calls of stores.
	Rules   *resiliency.Rules
	Log     *slog.Logger
	Metrics *telemetry.Metrics
	// Hooks is nil outside "dapr test".
	Hooks testhooks.Hooks
}

// Block reads and writes state. All errors of its operations are *apierror.Error. It
// is safe for concurrent use.
type Block struct {
	appID, namespace string
	rules            *resiliency.Rules
	hooks            testhooks.Hooks
	log              *slog.Logger
	metrics          *telemetry.ComponentMetrics
	stores           *component.Set[*storeComponent]
	broker           Broker
	spelling         *nearmiss.Checker
	ignored          *jsonbody.Warner

	actorsMu     sync.Mutex
	actorsStore  string // the store that keeps actors' state
	actorsClaims int    // how many versions of actorsStore are open or being opened
	actorCalls   actorCalls
	importFound  *func() // the argument of RefuseDuringImport, or nil

	rekey *rekey.Service
	// identifying has an element while a caller reads or creates the ID of the actor store.
	identifying chan struct{}
}

var (
	_ block.ComponentOwner = (*Block)(nil)
	_ block.HTTP           = (*Block)(nil)
	_ block.GRPC           = (*Block)(nil)
	_ block.Streamer       = (*Block)(nil)
	_ block.Worker         = (*Block)(nil)
)

// New returns a Block without stores. Components opens them.
func New(o Options) *Block {
	b := &Block{
		rules:     o.Rules,
		hooks:     o.Hooks,
		appID:     o.AppID,
		namespace: o.Namespace,
		broker:    o.Broker,
		log:       telemetry.Scope(o.Log, "dapr.runtime.state"),
		metrics:   store.NewMetrics(o.Metrics, o.Namespace),
	}
	b.ignored = jsonbody.NewWarner(b.log)
	b.spelling = nearmiss.New(b.log, nearmiss.Names{
		Of: "the metadata of a state request", Exact: []string{"ttlInSeconds", "contentType", "partitionKey", "queryIndexName", projection},
	})
	b.rekey = rekey.New(storeSet{b}, b.log)
	b.identifying = make(chan struct{}, 1)
	b.stores = component.NewSet(component.Kind[*storeComponent]{
		Category: "state", Check: Drivers.Check, Open: b.openStore, Capabilities: (*storeComponent).capabilities, Log: b.log,
	})
	if o.Rules != nil {
		o.Rules.Symptoms.AddSource(b.unreadableRows)
		o.Rules.Symptoms.AddSource(b.unfinishedImports)
		o.Rules.Symptoms.AddSettings(b.settingsWithoutEffect)
	}
	return b
}

// Components returns the owner of the components of type "state.*".
func (b *Block) Components() component.Owner { return b.stores }

// open returns the store with the name. The caller must release it.
func (b *Block) open(name string) (*component.Instance[*storeComponent], error) {
	s, err := b.stores.Get(name)
	if err != nil {
		return nil, component.Explain(err, stateerr.NotReady, func() *apierror.Error { return stateerr.NotConfigured(name) }, stateerr.NotFound)
	}
	return b.unlessImporting(s)
}

// defaultName returns the store for requests that name none. It is the only store,
// or the one named "statestore".
func (b *Block) defaultName() (string, error) {
	const conventional = "statestore"
	names := b.stores.Names()
	switch {
	case len(names) == 1:
		return names[0], nil
	case len(names) == 0, slices.Contains(names, conventional):
		return conventional, nil
	}
	return "", stateerr.NoDefault(names)
}

// claimActors makes the store the one for the state of actors. It fails if another
// store is. While a new version of a store replaces the old one, both have a claim.
func (b *Block) claimActors(store string) error {
	b.actorsMu.Lock()
	defer b.actorsMu.Unlock()
	if b.actorsClaims > 0 && b.actorsStore != store {
		return fmt.Errorf("metadata actorStateStore is true, but %s is the actors' store already: set it on one component only", b.actorsStore)
	}
	b.actorsStore = store
	b.actorsClaims++
	return nil
}

func (b *Block) releaseActors() {
	b.actorsMu.Lock()
	defer b.actorsMu.Unlock()
	b.actorsClaims--
}

// TransferRoutes returns the operations that export and import rows. They bypass the fences of actors, so only a sidecar
// that runs nothing of the app may serve them, and only with an API token.
//
// checkWorkflow may be nil. Before an import, it is called concurrently with the rows of each
// workflow instance. Its error refuses the import.
func (b *Block) TransferRoutes(checkWorkflow func(instance, key string, clearValue []byte) error) []httpapi.Route {
	return transfer.Routes(storeSet{b}, group, checkWorkflow)
}

// EndStreams ends each re-encryption after its current batch.
func (b *Block) EndStreams() { b.rekey.Stop() }
