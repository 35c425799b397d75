package configuration

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	contrib "github.com/dapr/components-contrib/configuration"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// appTimeout is how long the app may take to process one change.
const appTimeout = time.Minute

// callers has a goroutine for each subscription that calls the app.
type callers struct {
	sync.WaitGroup
	life context.Context //nolint:containedctx // it ends when running calls must end
	end  context.CancelFunc

	failureLog diagnostics.RetryLog
}

func (c *callers) init() { c.life, c.end = context.WithCancel(context.Background()) }

// Close waits until the app has responded to the running calls, or the context ends.
func (b *Block) Close(ctx context.Context) error {
	defer context.AfterFunc(ctx, b.callers.end)()
	b.callers.Wait()
	b.callers.end()
	return nil
}

// SubscribeApp is Subscribe with calls of the app. It returns the ID when the subscription has
// started. A second subscription for the same keys replaces the first one, because an app that
// starts again does not know the ID of its old subscription.
func (b *Block) SubscribeApp(ctx context.Context, r Request) (id string, err error) {
	if b.o.App == nil {
		return "", errNoApp()
	}
	r.Replace = true
	started, failed := make(chan string, 1), make(chan error, 1)
	life, cancel := context.WithCancel(b.callers.life)
	b.callers.Go(func() {
		defer cancel()
		err := b.Subscribe(life, r, func(ctx context.Context, id string, items Items) error {
			if items == nil {
				started <- id
				return nil
			}
			return b.tellApp(ctx, r.Store, id, items)
		})
		failed <- err
		if err != nil && b.subscriptions.ending.Err() == nil {
			b.log.Warn("a subscription of the app has ended", "component", r.Store, "error", err)
		}
	})
	select {
	case id := <-started:
		return id, nil
	case err := <-failed:
		return "", err
	case <-ctx.Done():
		cancel()
		return "", ctx.Err()
	}
}

// tellApp calls the app once for each item. If it cannot reach the app, it tries again until the
// subscription ends. It returns errSendAgain if the app has failed a change, unless a declared
// retry policy has decided about that.
func (b *Block) tellApp(subscribed context.Context, store, id string, items Items) (result error) {
	target := &outbound.Target{Timeout: appTimeout, Declared: func() *resiliency.Policies {
		return b.o.Rules.For(resiliency.FromComponent("configuration", store))
	}}
	unreachable := resiliency.Persistent
	unreachable.Retryable = func(err error) bool { return !errors.As(err, new(refusal)) && !errors.Is(err, outbound.ErrTimeout) }
	for key, item := range items {
		path := "/configuration/" + store + "/" + key
		body, err := json.Marshal(contrib.UpdateEvent{ID: id, Items: Items{key: item}})
		if err == nil {
			err = outbound.Do(subscribed, &outbound.Target{Retry: unreachable}, 0, func(context.Context) error {
				// A running call may end after the subscription.
				return outbound.Do(b.callers.life, target, 0, func(ctx context.Context) error { return b.call(ctx, path, body) })
			})
		}
		if subscribed.Err() != nil {
			return nil //nolint:nilerr // the app wants no more changes, so none has failed
		}
		b.record(store, key, err)
		if err == nil {
			continue
		}
		if declared := target.Declared(); declared != nil && declared.Retry != nil {
			b.log.Warn("the app did not accept the change of a configuration item", "component", store, "key", key, "error", err)
			continue
		}
		b.log.Log(subscribed, b.callers.failureLog.Level(), "the app did not accept the change of a configuration item; trying again",
			"component", store, "key", key, "error", err)
		result = errSendAgain
	}
	return result
}

// record notes the result of a call, so that an item which the app keeps failing becomes a symptom.
func (b *Block) record(store, key string, err error) {
	if b.o.Rules != nil {
		b.o.Rules.Symptoms.Record(symptom.Subject{Kind: symptom.Events, Name: store}, key, err)
	}
}

// refusal is the error for a response of the app that is no success.
type refusal struct {
	path   string
	status int
}

func (r refusal) Error() string {
	return fmt.Sprintf("the app responds to POST %s with %d", r.path, r.status)
}

func (b *Block) call(ctx context.Context, path string, body []byte) error {
	resp, err := b.o.App.Invoke(ctx, &app.Request{
		Verb: http.MethodPost, Path: path, Header: http.Header{"Content-Type": {"application/json"}}, Data: body, ContentLength: int64(len(body)),
	})
	if err != nil {
		return err
	}
	defer resp.Close()
	if resp.Failure() != 0 {
		return errclass.MarkStatus(refusal{path, resp.Failure()}, resp.Status)
	}
	return resp.Discard()
}
