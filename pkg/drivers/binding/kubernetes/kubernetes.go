// Package kubernetes is an input binding that passes the Events of a Kubernetes namespace to
// the app. The driver of the component library links the whole Kubernetes client, which is
// larger than all other drivers together.
package kubernetes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"sync"
	"time"

	"github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/drivers/client/serviceaccount"
	"github.com/hyperdapr/dapr/pkg/runtime/dryrun"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

const (
	// page is the number of Events in one response of the API server.
	page = 500
	// maxKnown limits the number of Events that the binding remembers, to show their old
	// value when they change.
	maxKnown = 10_000
	// watchTime is how long one watch takes. Then the next one begins where it ended.
	watchTime = 5 * time.Minute
	// pause is the time between two attempts to reach the API server.
	pause = 2 * time.Second
)

type settings struct {
	Namespace string `mapstructure:"namespace"`
	// ResyncPeriodInSec has no effect: a watch misses no Event.
	ResyncPeriodInSec string `mapstructure:"resyncPeriodInSec"`
	KubeconfigPath    string `mapstructure:"kubeconfigPath"`
}

// Binding implements bindings.InputBinding.
type Binding struct {
	account   serviceaccount.Account
	log       logger.Logger
	client    *serviceaccount.Client
	namespace string
	reading   sync.WaitGroup
	end       context.CancelFunc
	ending    context.Context //nolint:containedctx // it ends with the binding
}

// New returns a binding that is not open yet.
func New(log logger.Logger) bindings.InputBinding {
	return &Binding{account: serviceaccount.OfPod(), log: log}
}

// Init reads the component's metadata. It does not connect to the API server.
func (b *Binding) Init(ctx context.Context, meta bindings.Metadata) (err error) {
	var s settings
	if err := kitmetadata.DecodeMetadata(meta.Properties, &s); err != nil {
		return err
	}
	if s.KubeconfigPath != "" {
		return errors.New("metadata kubeconfigPath is not supported: the binding uses the service account of its pod")
	}
	if s.Namespace != "" {
		if err := serviceaccount.CheckName("namespace", s.Namespace); err != nil {
			return err
		}
	}
	if err := dryrun.Stop(ctx); err != nil {
		return err
	}
	if b.client, err = b.account.Open(); err != nil {
		return err
	}
	b.namespace = cmp.Or(s.Namespace, b.client.Namespace)
	b.ending, b.end = context.WithCancel(context.Background())
	return nil
}

// change is what the app receives.
type change struct {
	Event  string          `json:"event"` // add, update or delete
	OldVal json.RawMessage `json:"oldVal"`
	NewVal json.RawMessage `json:"newVal"`
}

// none is the old value of a new Event, and the new value of a deleted one. Its objects are not
// null, so that apps can read their fields.
var none = json.RawMessage(`{"metadata":{"creationTimestamp":null},"involvedObject":{},"source":{},"firstTimestamp":null,"lastTimestamp":null,"eventTime":null,"reportingComponent":"","reportingInstance":""}`)

// Read passes the Events to the handler until the context ends. It begins with those that
// exist.
func (b *Binding) Read(ctx context.Context, handler bindings.Handler) error {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(b.ending, cancel)
	b.reading.Go(func() {
		defer cancel()
		defer stop()
		r := reader{Binding: b, known: make(map[string]event), pass: func(c change) {
			data, err := json.Marshal(c)
			if err == nil {
				_, err = handler(ctx, &bindings.ReadResponse{Data: data})
			}
			if err != nil && ctx.Err() == nil {
				b.log.Warnf("an Event of Kubernetes is lost: %v", err)
			}
		}}
		again := resiliency.Policy{MaxRetries: -1, Wait: resiliency.Constant(pause)}
		_ = resiliency.Do(ctx, again, func(ctx context.Context) error { // fails only at the end
			err := r.follow(ctx)
			if ctx.Err() == nil {
				b.log.Warnf("cannot read the Events of namespace %s; trying again: %v", b.namespace, err)
			}
			return err
		})
	})
	return nil
}

// event is an Event of Kubernetes.
type event struct {
	version string
	content json.RawMessage
}

// identity is the part of an object that the binding needs.
type identity struct {
	Metadata struct {
		UID             string `json:"uid"`
		ResourceVersion string `json:"resourceVersion"`
	} `json:"metadata"`
}

// reader follows the Events of the namespace.
type reader struct {
	*Binding
	known map[string]event // by uid
	pass  func(change)
}

// follow lists the Events and then watches them. It returns an error if it cannot go on.
func (r *reader) follow(ctx context.Context) error {
	version, err := r.list(ctx)
	for err == nil {
		version, err = r.watch(ctx, version)
		if refusal := (*serviceaccount.Refusal)(nil); errors.As(err, &refusal) && refusal.Status == http.StatusGone {
			version, err = r.list(ctx) // the API server no longer knows the changes since then
		}
	}
	return err
}

// list passes the differences to the known Events. It returns the version from which to watch.
func (r *reader) list(ctx context.Context) (version string, err error) {
	existing := make(map[string]bool)
	for next := ""; ; {
		var list struct {
			Metadata struct{ ResourceVersion, Continue string }
			Items    []json.RawMessage
		}
		if err := r.getPage(ctx, next, &list); err != nil {
			return "", err
		}
		for _, content := range list.Items {
			uid, err := r.set(content)
			if err != nil {
				return "", err
			}
			existing[uid] = true
		}
		version, next = list.Metadata.ResourceVersion, list.Metadata.Continue
		if next == "" {
			break
		}
	}
	for uid := range r.known {
		if !existing[uid] {
			r.remove(uid, nil)
		}
	}
	return version, nil
}

func (r *reader) getPage(ctx context.Context, next string, list any) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	response, err := r.client.Get(ctx, r.namespace, "events", url.Values{"limit": {strconv.Itoa(page)}, "continue": {next}}, "list", "events")
	if err != nil {
		return err
	}
	defer response.Close()
	return json.NewDecoder(response).Decode(list)
}

// watch passes the changes since the version. It returns the last version when the API server
// ends the watch.
func (r *reader) watch(ctx context.Context, version string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, watchTime+time.Minute)
	defer cancel()
	response, err := r.client.Get(ctx, r.namespace, "events", url.Values{
		"watch": {"1"}, "resourceVersion": {version}, "allowWatchBookmarks": {"true"}, "timeoutSeconds": {strconv.Itoa(int(watchTime.Seconds()))},
	}, "watch", "events")
	if err != nil {
		return "", err
	}
	defer response.Close()
	for changes := json.NewDecoder(response); ; {
		var c struct {
			Type   string
			Object json.RawMessage
		}
		err := changes.Decode(&c)
		if errors.As(err, new(*json.SyntaxError)) {
			return "", fmt.Errorf("the response to a watch is not that of an API server: %w", err)
		}
		if err != nil {
			return version, ctx.Err() // the end of the response, or of the connection
		}
		var object identity
		if err := json.Unmarshal(c.Object, &object); err != nil {
			return "", err
		}
		switch c.Type {
		case "ADDED", "MODIFIED":
			_, err = r.set(c.Object)
		case "DELETED":
			r.remove(object.Metadata.UID, c.Object)
		case "ERROR":
			refusal := &serviceaccount.Refusal{Message: "the watch failed"}
			err = errors.Join(json.Unmarshal(c.Object, &struct {
				Code    *int
				Message *string
			}{&refusal.Status, &refusal.Message}), refusal)
		}
		if err != nil {
			return "", err
		}
		version = cmp.Or(object.Metadata.ResourceVersion, version)
	}
}

// set passes a new or changed Event.
func (r *reader) set(content json.RawMessage) (uid string, err error) {
	var object identity
	if err := json.Unmarshal(content, &object); err != nil {
		return "", err
	}
	uid = object.Metadata.UID
	old, found := r.known[uid]
	if found && old.version == object.Metadata.ResourceVersion {
		return uid, nil
	}
	if found || len(r.known) < maxKnown {
		r.known[uid] = event{object.Metadata.ResourceVersion, content}
	}
	if found {
		r.pass(change{"update", old.content, content})
	} else {
		r.pass(change{"add", none, content})
	}
	return uid, nil
}

// remove passes a deleted Event. last is its last value, if the API server has sent it.
func (r *reader) remove(uid string, last json.RawMessage) {
	if last == nil {
		last = r.known[uid].content
	}
	delete(r.known, uid)
	r.pass(change{"delete", last, none})
}

// GetComponentMetadata returns the names of the component's metadata.
func (b *Binding) GetComponentMetadata() (names contribmetadata.MetadataMap) {
	_ = contribmetadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, contribmetadata.BindingType) // fails only without a struct
	return names
}

// Close ends Read.
func (b *Binding) Close() error {
	if b.client != nil {
		b.end()
		b.reading.Wait()
		b.client.Close()
	}
	return nil
}
