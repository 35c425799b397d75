package actor

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/discovery"
	"github.com/hyperdapr/dapr/pkg/runtime/outbound"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// configPath is where an HTTP app declares its actor types.
const configPath = "/dapr/config"

const (
	// configTimeout limits one request.
	configTimeout = 10 * time.Second
	// configReadyTimeout is how long the sidecar's readiness waits for the first response.
	configReadyTimeout = 250 * time.Millisecond
	// configWait is how long an operation on a type that the app has not declared waits for the first response.
	configWait = 5 * time.Second
	// maxConfigSize is how many bytes of a response are read.
	maxConfigSize = 4 << 20
)

func (b *Block) queriesApp() bool {
	return b.o.App != nil && b.o.App.Protocol().IsHTTP() && !b.o.SkipConfig
}

// discoverTypes hosts the types of an HTTP app, and follows their changes until the context ends. Most apps have no
// actors, so only a refusal and a response that is about actors can cause a warning.
func (b *Block) discoverTypes(ctx context.Context) {
	if !b.awaitReason(ctx) {
		return
	}
	defer time.AfterFunc(configReadyTimeout, b.started).Stop()
	question := discovery.New(discovery.Options{
		App: b.o.App, Request: "GET " + configPath, Subject: "its actor types", Log: b.log, Symptoms: b.o.Symptoms,
	})
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { b.watch(ctx, question) })

	var last []byte
	responded := false
	question.Follow(ctx, func(ctx context.Context, header http.Header) (bool, error) {
		body, err := outbound.Call(ctx, &outbound.Target{Timeout: configTimeout}, 0, func(ctx context.Context) ([]byte, error) {
			return b.getConfig(ctx, header)
		})
		if ctx.Err() != nil || errors.Is(err, app.ErrNotListening) {
			return false, err
		}
		_, unread := parseConfig(body)
		aboutActors := err == nil && !errors.Is(unread, errNoConfig)
		// Another response removes no types: the app may not have its routes yet.
		if !responded || aboutActors && !bytes.Equal(body, last) {
			last, responded = body, err == nil
			b.applyConfig(ctx, body, err)
		}
		return aboutActors, err
	})
}

// awaitReason waits, if Options.AskOnlyWithStore is set, until there is an actor store or the actor API is used. It
// returns false if the context has ended.
func (b *Block) awaitReason(ctx context.Context) bool {
	for b.o.AskOnlyWithStore && !goroutine.IsClosed(b.used) && b.lacksStore() {
		if !b.delayed.Swap(true) {
			b.started()
		}
		select {
		case <-b.used:
		case <-time.After(storePoll):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

func (b *Block) lacksStore() bool {
	_, err := b.o.Store.ActorStore()
	return preventsHosting(err)
}

// preventsHosting reports whether an error of the store keeps the app's types from being hosted. An outage does not.
func preventsHosting(err error) bool {
	return errors.Is(err, state.ErrNoActorStore) || errors.Is(err, state.ErrImporting)
}

// getConfig returns nothing if the app has no actors, and an error if its response does not show that.
func (b *Block) getConfig(ctx context.Context, header http.Header) ([]byte, error) {
	header.Set("Dapr-App-Id", b.o.AppID)
	resp, err := b.o.App.InvokeAnyway(ctx, &app.Request{Verb: http.MethodGet, Path: configPath, Header: header})
	if err != nil {
		return nil, err
	}
	defer resp.Close()
	switch {
	case resp.Status >= http.StatusInternalServerError && resp.Status != http.StatusNotImplemented:
		return nil, fmt.Errorf("the status is %d", resp.Status)
	case resp.Status != http.StatusOK:
		return nil, discovery.RefusalOf(resp.Status)
	}
	b.cancelsMethods.Store(serverCancelsMethods(resp.Header))
	// The first byte identifies a web page or an endless stream, which some apps send for every path.
	body := bufio.NewReader(io.LimitReader(resp.Reader(), maxConfigSize))
	if first, _ := body.Peek(1); len(first) == 1 && !strings.ContainsRune("{ \t\r\n", rune(first[0])) {
		return nil, nil
	}
	return io.ReadAll(body)
}

// applyConfig applies the result of one request for the app's config.
func (b *Block) applyConfig(ctx context.Context, body []byte, failure error) {
	var types map[string]settings
	problem := ""
	if failure != nil {
		outcome := "fails"
		if discovery.WillRetry(failure) {
			outcome = "fails, and is repeated"
		}
		problem = fmt.Sprintf("GET %s %s: %v", configPath, outcome, failure)
		b.log.Debug(problem)
	} else if c, err := parseConfig(body); !errors.Is(err, errNoConfig) {
		if err == nil {
			types, err = b.resolve(c)
		}
		if err != nil {
			problem = fmt.Sprintf("the response to GET %s has a mistake: %v", configPath, err)
			b.log.Error("the app's actors are not hosted, because " + problem)
		}
	}
	b.change(ctx, func() {
		if ctx.Err() == nil { // otherwise the app has gone down since
			b.declarations, b.outdated, b.problem = b.declarationsOf(types), false, problem
		}
	})
	if b.o.ConnectAtOnce {
		b.placement.Connect()
	}
	b.mu.Lock()
	if !goroutine.IsClosed(b.configTried) {
		close(b.configTried)
	}
	b.mu.Unlock()
	b.started()
}

// declarationsOf returns a declaration for each type of an HTTP app. A type whose settings are unchanged since the last
// response keeps its declaration, and so its actors and timers. The caller holds mu.
func (b *Block) declarationsOf(types map[string]settings) (all []*declaration) {
	for name, s := range types {
		d := (*b.declared.Load())[name]
		if d == nil || b.outdated || d.types[name] != s {
			d = &declaration{map[string]settings{name: s}, httpCallbacks{b.o.App, b.o.MaxBodySize, b.host, &b.cancelsMethods, &b.knownJavaScript}}
		}
		all = append(all, d)
	}
	return all
}

// started lets the sidecar be ready without waiting for the app's response.
func (b *Block) started() {
	b.mu.Lock()
	b.starting = false
	b.mu.Unlock()
	b.announce()
}

// resolve returns the settings of the types in a config, and logs its warnings.
func (b *Block) resolve(c config) (map[string]settings, error) {
	types, warnings, err := c.resolve()
	for _, w := range warnings {
		b.log.Warn("the app's settings for actors: " + w)
	}
	return types, err
}

// declares reports whether the app has declared a type.
func (b *Block) declares(actorType string) bool { return (*b.declared.Load())[actorType] != nil }

// awaitDeclares is like declares, but for an app that may have begun to listen just now. It waits until the app's first
// response has taken effect, because a type is declared a moment before it is hosted.
func (b *Block) awaitDeclares(ctx context.Context, actorType string) bool {
	if !goroutine.IsClosed(b.configTried) && !b.hostsType(actorType) {
		select {
		case <-b.configTried:
		case <-time.After(configWait):
		case <-ctx.Done():
		}
	}
	return b.declares(actorType)
}

// advice says what to do about a type that the app has not declared. It begins with a separator.
func (b *Block) advice(actorType string) string {
	if hint := nearest.Hint(actorType, slices.Sorted(maps.Keys(*b.declared.Load()))); hint != "" {
		return hint
	}
	if !goroutine.IsClosed(b.configTried) {
		return "; this sidecar's app has not responded to GET " + configPath + " yet"
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.problem != "" {
		return "; in this sidecar's app, " + b.problem
	}
	return "; check the name, and that an app runs which lists it in the entities of GET " + configPath + " or of its stream of actor events, and has a store with actorStateStore"
}
