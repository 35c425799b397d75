// Package statetest tests that a state store does what apps expect of every state
// store. It calls the building block, not the driver.
package statetest

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// What a store can lack.
const (
	ETags        = "ETAG"
	Transactions = "TRANSACTIONAL"
	TTL          = "TTL"
	KeyLists     = "a list of its keys"
	PromptExpiry = "writes that do not see expired values"
	LargeValues  = "values of 1 MB"
	AnyKeys      = "keys with spaces, slashes and other characters than ASCII"
	FastQueries  = "the speed for hundreds of queries"
)

// Run tests the store that spec describes. The test changes values in the store. It leaves out
// what the store or its emulator lacks.
func Run(t *testing.T, spec component.Spec, lacks ...string) {
	t.Helper()
	s := suite{block: newBlock(t), spec: spec, store: spec.Name, lacks: lacks}
	s.open(t, spec)
	for _, capability := range []string{ETags, Transactions, TTL} {
		if got := s.block.Components().Capabilities(s.store); s.has(capability) && !slices.Contains(got, capability) {
			t.Errorf("capabilities are %v, want %s among them", got, capability)
		}
	}
	t.Run("values", s.values)
	t.Run("keys", s.keys)
	t.Run("odd keys", s.oddKeys)
	t.Run("odd app IDs", s.oddAppIDs)
	if s.has(ETags) {
		t.Run("etags", s.etags)
		t.Run("first write", s.firstWrite)
		t.Run("recreated row", s.recreatedRow)
		t.Run("etags after an import", s.transferETags)
	}
	if s.has(TTL) {
		t.Run("time to live", s.timeToLive)
	}
	t.Run("a time to live works or is refused", s.refusedTTL)
	t.Run("bulk", s.bulk)
	if s.has(Transactions) {
		t.Run("transactions", s.transactions)
		t.Run("concurrency", s.concurrency)
	}
	if s.has(Transactions) && s.has(ETags) {
		t.Run("encrypted actors", s.encryptedActors)
	}
	t.Run("options", s.options)
	if s.has(KeyLists) {
		t.Run("list of keys", s.listKeys)
		t.Run("re-encryption", s.reencryption)
	}
	t.Run("prefixes", s.prefixes)
	t.Run("transfer", s.transfer)
	t.Run("snapshot", s.snapshot)
	t.Run("transfer of partitions", s.transferPartitions)
}

// RunDurable tests that a value still exists after the store was closed and opened
// again.
func RunDurable(t *testing.T, spec component.Spec) {
	t.Helper()
	before := suite{block: newBlock(t), spec: spec, store: spec.Name}
	before.open(t, spec)
	before.save(t, "durable", `{"kept":true}`)
	if err := before.block.Components().Close(t.Context(), spec.Name); err != nil {
		t.Fatal(err)
	}
	after := suite{block: newBlock(t), spec: spec, store: spec.Name}
	after.open(t, spec)
	wantJSON(t, after.get(t, "durable").Data, `{"kept":true}`)
}

type suite struct {
	block *state.Block
	spec  component.Spec
	store string
	lacks []string
}

func (s *suite) has(capability string) bool { return !slices.Contains(s.lacks, capability) }

// Patient returns rules that give a component a minute for each call. A busy machine can take longer than the default.
func Patient(t *testing.T) *resiliency.Rules {
	t.Helper()
	declared, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\n"+
		"spec: {policies: {timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}}}"))
	noError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics("app"), telemetry.Discard())
	noError(t, rules.Apply(t.Context(), &resource.Settings{Resources: declared}))
	return rules
}

func newBlock(t *testing.T) *state.Block {
	t.Helper()
	return state.New(state.Options{AppID: "app", Namespace: "ns", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
}

// open opens a component and closes it at the end of the test.
func (s *suite) open(t *testing.T, spec component.Spec) {
	t.Helper()
	if err := s.block.Components().Open(t.Context(), spec); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), time.Minute)
		defer cancel()
		if err := s.block.Components().Close(ctx, spec.Name); err != nil {
			t.Error(err)
		}
	})
}

// beside opens a second component for the same store, with another key prefix.
func (s *suite) beside(t *testing.T, name, keyPrefix string) *suite {
	t.Helper()
	spec := s.withPrefix(keyPrefix)
	spec.Name = name
	other := &suite{block: s.block, spec: spec, store: name, lacks: s.lacks}
	other.open(t, spec)
	return other
}

// withPrefix returns the component with another key prefix.
func (s *suite) withPrefix(keyPrefix string) component.Spec {
	spec := s.spec
	spec.Metadata = maps.Clone(spec.Metadata)
	if spec.Metadata == nil {
		spec.Metadata = map[string]string{}
	}
	spec.Metadata["keyPrefix"] = keyPrefix
	return spec
}

func (s *suite) get(t *testing.T, key string) state.Item {
	t.Helper()
	item, err := s.block.Get(t.Context(), s.store, state.GetRequest{Key: key})
	if err != nil {
		t.Fatalf("get %.60q: %.500v", key, err)
	}
	return item
}

func (s *suite) save(t *testing.T, key, json string) {
	t.Helper()
	if err := s.trySave(t, key, json, state.Condition{}); err != nil {
		t.Fatalf("save %s: %v", key, err)
	}
}

func (s *suite) trySave(t *testing.T, key, json string, c state.Condition) error {
	t.Helper()
	return s.block.Save(t.Context(), s.store, []state.SaveRequest{saveJSON(key, json, c)})
}

func saveJSON(key, json string, c state.Condition) state.SaveRequest {
	return state.SaveRequest{Key: key, Value: []byte(json), JSON: true, Condition: c}
}

func (s *suite) tryDelete(t *testing.T, key string, c state.Condition) error {
	t.Helper()
	return s.block.Delete(t.Context(), s.store, state.DeleteRequest{Key: key, Condition: c})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantStatus checks that err is an API error with one of the HTTP statuses.
func wantStatus(t *testing.T, err error, statuses ...int) {
	t.Helper()
	var e *apierror.Error
	if !errors.As(err, &e) {
		t.Fatalf("the error is %v, want an API error with status %v", err, statuses)
	}
	if !slices.Contains(statuses, e.HTTP) {
		t.Fatalf("the status is %d (%v), want %v", e.HTTP, err, statuses)
	}
}

// conflict checks that err is the error for an etag that does not match.
func conflict(t *testing.T, err error) {
	t.Helper()
	wantStatus(t, err, http.StatusConflict)
}

func wantJSON(t *testing.T, got []byte, want string) {
	t.Helper()
	if !sameJSON(got, want) {
		t.Fatalf("the value is %s, want %s", clip(got), clip([]byte(want)))
	}
}

// sameJSON compares JSON values. Their format may differ, because stores may change it.
func sameJSON(got []byte, want string) bool {
	var g, w any
	if json.Unmarshal(got, &g) != nil || json.Unmarshal([]byte(want), &w) != nil {
		return false
	}
	return reflect.DeepEqual(g, w)
}

func wantMissing(t *testing.T, item state.Item) {
	t.Helper()
	if len(item.Data) > 0 || item.ETag != "" {
		t.Fatalf("the key has the value %s with etag %q, want none", clip(item.Data), item.ETag)
	}
}

func clip(b []byte) string {
	const most = 200
	if len(b) > most {
		return string(b[:most]) + "…"
	}
	return string(bytes.ToValidUTF8(b, []byte(".")))
}

func long(n int) string { return strings.Repeat("long-", n/5) }
