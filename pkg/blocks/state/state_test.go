package state_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/drivers/state/statetest"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

func TestConformance(t *testing.T) {
	statetest.Run(t, inMemory("statestore"))
}

// requireError checks the codes of an API error, and a part of its message.
func requireError(t *testing.T, err error, code string, status int, grpc codes.Code, part string) {
	t.Helper()
	var e *apierror.Error
	require.ErrorAs(t, err, &e)
	assert.Equal(t, code, e.Code)
	assert.Equal(t, status, e.HTTP)
	assert.Equal(t, grpc, e.GRPC)
	assert.Contains(t, e.Message, part)
}

func TestMissingStore(t *testing.T) {
	b := newBlock(t)
	_, err := b.Get(t.Context(), "statestore", state.GetRequest{Key: "k"})
	requireError(t, err, "ERR_STATE_STORE_NOT_CONFIGURED", http.StatusInternalServerError, codes.FailedPrecondition, "state store statestore is not configured")

	open(t, b, inMemory("statestore"))
	_, err = b.Get(t.Context(), "statestoer", state.GetRequest{Key: "k"})
	requireError(t, err, "ERR_STATE_STORE_NOT_FOUND", http.StatusBadRequest, codes.InvalidArgument, "state store statestoer is not found")

	b.Components().NotOpen("later", errors.New("connection refused"))
	_, err = b.Get(t.Context(), "later", state.GetRequest{Key: "k"})
	requireError(t, err, "ERR_STATE_STORE_NOT_CONFIGURED", http.StatusInternalServerError, codes.FailedPrecondition, "later is not ready: connection refused")

	open(t, b, inMemory("later"))
	get(t, b, "later", "k")
}

func TestOpenErrors(t *testing.T) {
	const hex16, secret = "00112233445566778899aabbccddeeff", "not-to-be-shown"
	for name, tc := range map[string]struct {
		spec component.Spec
		want string
	}{
		"prefix":            {spiedOn("s", map[string]string{"keyPrefix": "a||b"}), `keyPrefix "a||b" must not contain "||"`},
		"key is not hex":    {spiedOn("s", map[string]string{"primaryEncryptionKey": secret}, "primaryEncryptionKey"), "primaryEncryptionKey is not hexadecimal"},
		"key is short":      {spiedOn("s", map[string]string{"primaryEncryptionKey": "0011"}, "primaryEncryptionKey"), "primaryEncryptionKey has 2 bytes, not 16, 24 or 32"},
		"only a secondary":  {spiedOn("s", map[string]string{"secondaryEncryptionKey": hex16}, "secondaryEncryptionKey"), "needs a primaryEncryptionKey"},
		"two actors stores": {spiedOn("s", map[string]string{"actorStateStore": "true"}), "first is the actors' store already"},
		"driver":            {component.Spec{Name: "s", Type: "state.spyed", Version: "v1"}, "did you mean state.spied?"},
		"server":            {spiedOn("s", map[string]string{"fail": "no route to host"}), "open state store s (state.spied/v1): no route to host"},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBlock(t, component.Spec{Name: "first", Type: "state.in-memory", Version: "v1", Metadata: map[string]string{"actorStateStore": "true"}})
			err := b.Components().Open(t.Context(), tc.spec)
			require.ErrorContains(t, err, tc.want)
			require.NotContains(t, err.Error(), secret)
		})
	}
}

// Settings of state.*: actorStateStore.
func TestOnlyOneStoreKeepsActors(t *testing.T) {
	b := newBlock(t)
	actors := func(name, version string) component.Spec {
		return spiedOn(name, map[string]string{"actorStateStore": "true", "slow": "yes", "version": version})
	}
	errs := make(chan error)
	for _, name := range []string{"one", "other"} {
		go func() { errs <- b.Components().Open(t.Context(), actors(name, "1")) }()
	}
	first, second := <-errs, <-errs
	require.ErrorContains(t, errors.Join(first, second), "is the actors' store already")
	require.True(t, first == nil || second == nil, "one of them opens")

	winner, loser := "one", "other"
	if !slices.Contains(b.Components().Capabilities(winner), "ACTOR") {
		winner, loser = loser, winner
	}
	require.NoError(t, b.Components().Open(t.Context(), actors(winner, "2")), "a new version replaces the old one")
	require.Error(t, b.Components().Open(t.Context(), actors(loser, "1")))
	require.NoError(t, b.Components().Close(t.Context(), winner))
	require.NoError(t, b.Components().Open(t.Context(), actors(loser, "1")))
	require.NoError(t, b.Components().Close(t.Context(), loser))
}

func TestReplace(t *testing.T) {
	b := newBlock(t, spiedOn("s", nil))
	old := spy(t, "s")
	require.NoError(t, b.Save(t.Context(), "s", save("k", `1`)))

	require.Error(t, b.Components().Open(t.Context(), spiedOn("s", map[string]string{"fail": "no"})))
	require.True(t, spy(t, "s").isClosed(), "a driver that failed to open is closed")
	require.False(t, old.isClosed(), "the old store stays open if the new one fails to open")
	require.Equal(t, "1", string(get(t, b, "s", "k").Data))

	require.NoError(t, b.Components().Open(t.Context(), spiedOn("s", nil)))
	require.True(t, old.isClosed())
	require.Empty(t, get(t, b, "s", "k").Data)
}

func TestCloseWaitsForRunningOperations(t *testing.T) {
	b := newBlock(t, spiedOn("s", nil))
	driver := spy(t, "s")
	driver.entered, driver.leave = make(chan struct{}), make(chan struct{})
	responded := make(chan error)
	go func() {
		_, err := b.Get(context.WithoutCancel(t.Context()), "s", state.GetRequest{Key: "k"})
		responded <- err
	}()
	<-driver.entered

	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	require.ErrorIs(t, b.Components().Close(ctx, "s"), context.DeadlineExceeded, "Close waits no longer than its context allows")
	require.False(t, driver.isClosed())
	_, err := b.Get(t.Context(), "s", state.GetRequest{Key: "k"})
	requireError(t, err, "ERR_STATE_STORE_NOT_CONFIGURED", http.StatusInternalServerError, codes.FailedPrecondition, "")

	close(driver.leave)
	require.NoError(t, <-responded)
	require.Eventually(t, driver.isClosed, time.Minute, time.Millisecond)
}

// Settings of state.*: keyPrefix.
func TestKeyPrefix(t *testing.T) {
	for strategy, want := range map[string]string{
		"": "app||k", "appid": "app||k", "appId": "app||k", "name": "s||k", "namespace": "ns.app||k", "none": "k", "shared": "shared||k",
	} {
		t.Run(strategy, func(t *testing.T) {
			b := newBlock(t, spiedOn("s", map[string]string{"KeyPrefix": strategy}))
			require.NoError(t, b.Save(t.Context(), "s", save("k", `1`)))
			require.Equal(t, "1", string(get(t, b, "s", "k").Data))
			require.Equal(t, []string{want, want}, spy(t, "s").keys)
		})
	}
	t.Run("no namespace", func(t *testing.T) {
		b := state.New(state.Options{AppID: "app", Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
		open(t, b, spiedOn("s", map[string]string{"keyPrefix": "namespace"}))
		require.NoError(t, b.Save(t.Context(), "s", save("k", `1`)))
		require.Equal(t, []string{"app||k"}, spy(t, "s").keys)
	})
}

func TestAnEmptyKeyCanBeRead(t *testing.T) {
	b := newBlock(t, inMemory("s"))
	require.Empty(t, get(t, b, "s", "").Data)
	require.NoError(t, b.Transact(t.Context(), "s", []state.Operation{{Type: "upsert", SaveRequest: save("", `1`)[0]}}, nil))
	items, err := b.BulkGet(t.Context(), "s", []string{"", "k"}, 0, nil)
	require.NoError(t, err)
	require.Equal(t, []string{"1", ""}, []string{string(items[0].Data), string(items[1].Data)})
}

func TestMalformedKeys(t *testing.T) {
	b := newBlock(t, inMemory("s"))
	for key, part := range map[string]string{"": "key is empty", "a||b": `input key/keyPrefix 'a||b' can't contain '||'`} {
		calls := map[string]error{
			"save":   b.Save(t.Context(), "s", save(key, `1`)),
			"delete": b.Delete(t.Context(), "s", state.DeleteRequest{Key: key}),
			"bulk":   b.DeleteBulk(t.Context(), "s", []state.DeleteRequest{{Key: key}}),
		}
		if key != "" {
			calls["transaction"] = b.Transact(t.Context(), "s", []state.Operation{{Type: "upsert", SaveRequest: save(key, `1`)[0]}}, nil)
			_, calls["get"] = b.Get(t.Context(), "s", state.GetRequest{Key: key})
			_, calls["bulk get"] = b.BulkGet(t.Context(), "s", []string{key}, 0, nil)
		}
		for name, err := range calls {
			t.Run(name+" "+key, func(t *testing.T) {
				requireError(t, err, "ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, part)
			})
		}
	}
}

// requireDetails checks the details of an API error as JSON.
func requireDetails(t *testing.T, err error, details string) {
	t.Helper()
	var body struct{ Details json.RawMessage }
	text, marshalErr := json.Marshal(apierror.From(err))
	require.NoError(t, marshalErr)
	require.NoError(t, json.Unmarshal(text, &body))
	require.JSONEq(t, details, string(body.Details))
}

// Clients compare the messages and details with those of Dapr.
func TestErrorDetails(t *testing.T) {
	b := newBlock(t, component.Spec{Name: "plain", Type: "state.plain", Version: "v1"}, component.Spec{Name: "limited", Type: "state.limited", Version: "v1"})
	const info, resource = `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"dapr.io","metadata":null,"reason":`,
		`{"@type":"type.googleapis.com/google.rpc.ResourceInfo","owner":"","description":"","resource_type":"state","resource_name":`

	_, err := b.Get(t.Context(), "none", state.GetRequest{Key: "k"})
	requireDetails(t, err, `[`+info+`"DAPR_STATE_NOT_FOUND"}]`)
	_, err = b.Get(t.Context(), "plain", state.GetRequest{Key: "a||b"})
	requireDetails(t, err, `[`+info+`"DAPR_STATE_ILLEGAL_KEY"},`+resource+`"plain"},
		{"@type":"type.googleapis.com/google.rpc.BadRequest","field_violations":[{"field":"a||b","description":"input key/keyPrefix 'a||b' can't contain '||'"}]}]`)
	_, err = b.Query(t.Context(), "plain", []byte(`{}`), nil)
	requireDetails(t, err, `[`+info+`"DAPR_STATE_QUERYING_NOT_SUPPORTED"},`+resource+`"plain"}]`)
	requireDetails(t, b.Transact(t.Context(), "plain", nil, nil), `[`+info+`"DAPR_STATE_TRANSACTIONS_NOT_SUPPORTED"},`+resource+`"plain"},
		{"@type":"type.googleapis.com/google.rpc.Help","links":[{"url":"https://docs.dapr.io/reference/components-reference/supported-state-stores/",
			"description":"Check the list of state stores and the features they support"}]}]`)
	requireDetails(t, b.Transact(t.Context(), "limited", make([]state.Operation, 3), nil),
		`[`+strings.Replace(info, `"metadata":null,`, "", 1)+`"DAPR_STATE_TOO_MANY_TRANSACTIONS","metadata":{"currentOpsTransaction":"3","maxOpsPerTransaction":"2"}},`+resource+`"limited"}]`)
}

func TestBulkGetLimitsTheResponse(t *testing.T) {
	b := newBlock(t, inMemory("s"))
	require.NoError(t, b.Save(t.Context(), "s", []state.SaveRequest{{Key: "k", Value: make([]byte, 4<<20)}}))
	repeated := func(n int) []string { return slices.Repeat([]string{"k"}, n) }
	items, err := b.BulkGet(t.Context(), "s", repeated(16), 0, nil)
	require.NoError(t, err)
	require.Len(t, items, 16)
	_, err = b.BulkGet(t.Context(), "s", repeated(150), 0, nil)
	requireError(t, err, "ERR_STATE_BULK_GET", http.StatusBadRequest, codes.ResourceExhausted, "more than 64 MiB together: read fewer keys at a time")
}

func TestDriverFailures(t *testing.T) {
	b := newBlock(t, spiedOn("s", nil))
	spy(t, "s").fail = errors.New("connection refused")
	_, err := b.Get(t.Context(), "s", state.GetRequest{Key: "k"})
	requireError(t, err, "ERR_STATE_GET", http.StatusInternalServerError, codes.Internal, "failed to get k from state store s: connection refused")
	requireError(t, b.Save(t.Context(), "s", save("k", `1`)), "ERR_STATE_SAVE", http.StatusInternalServerError, codes.Internal, "connection refused")

	create := save("k", `1`)
	create[0].Concurrency = "first-write"
	requireError(t, b.Save(t.Context(), "s", create), "ERR_STATE_SAVE", http.StatusInternalServerError, codes.Internal, "connection refused")

	spy(t, "s").keys = nil
	create = append(create, state.SaveRequest{Key: "l", Condition: create[0].Condition}, state.SaveRequest{Key: "m", Condition: create[0].Condition})
	require.Error(t, b.Save(t.Context(), "s", create))
	require.Len(t, spy(t, "s").keys, 3+1, "it reads only one of the keys, because each could take seconds")
}

// A retry does not write again what is written, because the etag has changed.
func TestRetriesAfterAPartOfABulkWrite(t *testing.T) {
	policy, err := resource.Parse("r.yaml", []byte("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: r}\n"+
		"spec: {policies: {retries: {DefaultRetryPolicy: {duration: 1ms, maxRetries: 2}}}}"))
	require.NoError(t, err)
	rules := resiliency.NewRules("", telemetry.NewMetrics("app"), telemetry.Discard())
	require.NoError(t, rules.Apply(t.Context(), &resource.Settings{Resources: policy}))
	b := state.New(state.Options{AppID: "app", Rules: rules, Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	open(t, b, spiedOn("s", nil))
	require.NoError(t, b.Save(t.Context(), "s", append(save("a", `1`), save("b", `1`)...)))
	unchanged := func(key string) state.Condition { return state.Condition{ETag: get(t, b, "s", key).ETag} }

	saves := []state.SaveRequest{{Key: "a", Value: []byte("2"), Condition: unchanged("a")}, {Key: "b", Value: []byte("2"), Condition: unchanged("b")}}
	spy(t, "s").busy = "app||b"
	require.NoError(t, b.Save(t.Context(), "s", saves))
	require.Equal(t, "22", string(get(t, b, "s", "a").Data)+string(get(t, b, "s", "b").Data))

	deletes := []state.DeleteRequest{{Key: "a", Condition: unchanged("a")}, {Key: "b", Condition: unchanged("b")}}
	spy(t, "s").busy = "app||b"
	require.NoError(t, b.DeleteBulk(t.Context(), "s", deletes))
	require.Empty(t, get(t, b, "s", "b").Data)
}

func TestETagMismatch(t *testing.T) {
	b := newBlock(t, inMemory("s"))
	c := state.Condition{ETag: "stale"}
	requireError(t, b.Save(t.Context(), "s", []state.SaveRequest{{Key: "k", Condition: c}}), "ERR_STATE_SAVE", http.StatusConflict, codes.Aborted, "etag mismatch")
	requireError(t, b.Delete(t.Context(), "s", state.DeleteRequest{Key: "k", Condition: c}), "ERR_STATE_DELETE", http.StatusConflict, codes.Aborted, "etag mismatch")
	requireError(t, b.DeleteBulk(t.Context(), "s", []state.DeleteRequest{{Key: "k", Condition: c}}), "ERR_STATE_BULK_DELETE", http.StatusConflict, codes.Aborted, "etag mismatch")
	requireError(t, b.Transact(t.Context(), "s", []state.Operation{{Type: "delete", SaveRequest: state.SaveRequest{Key: "k", Condition: c}}}, nil),
		"ERR_STATE_TRANSACTION", http.StatusInternalServerError, codes.Internal, "etag mismatch")
}

func TestOptionalFeatures(t *testing.T) {
	b := newBlock(t, component.Spec{Name: "plain", Type: "state.plain", Version: "v1"},
		component.Spec{Name: "limited", Type: "state.limited", Version: "v1"},
		component.Spec{Name: "queried", Type: "state.queried", Version: "v1"})

	require.Equal(t, []string{"ETAG"}, b.Components().Capabilities("plain"))
	require.Contains(t, b.Components().Capabilities("limited"), "ACTOR")
	require.Nil(t, b.Components().Capabilities("unknown"))

	operation := state.Operation{Type: "upsert", SaveRequest: save("k", `1`)[0]}
	err := b.Transact(t.Context(), "plain", []state.Operation{operation}, nil)
	requireError(t, err, "ERR_STATE_STORE_NOT_SUPPORTED", http.StatusInternalServerError, codes.Unimplemented, "state store plain doesn't support transactions")
	err = b.Transact(t.Context(), "limited", []state.Operation{operation, operation, operation}, nil)
	requireError(t, err, "ERR_STATE_STORE_TOO_MANY_TRANSACTIONS", http.StatusBadRequest, codes.InvalidArgument, "the transaction contains 3 operations, which is more than what the state store supports: 2")
	require.NoError(t, b.Transact(t.Context(), "limited", []state.Operation{operation, operation}, nil))

	_, err = b.Query(t.Context(), "limited", []byte(`{}`), nil)
	requireError(t, err, "ERR_STATE_STORE_NOT_SUPPORTED", http.StatusInternalServerError, codes.Internal, "state store does not support querying")
	_, err = b.Query(t.Context(), "queried", []byte(`{`), nil)
	requireError(t, err, "ERR_MALFORMED_REQUEST", http.StatusBadRequest, codes.InvalidArgument, "failed to parse the query")
	_, err = b.Query(t.Context(), "queried", []byte(`{}`), map[string]string{"fail": "no index"})
	requireError(t, err, "ERR_STATE_QUERY", http.StatusInternalServerError, codes.Internal, "state store queried query failed: no index")
	response, err := b.Query(t.Context(), "queried", []byte(`{"page":{"limit":1}}`), map[string]string{"m": "v"})
	require.NoError(t, err)
	require.Equal(t, state.Answer{
		Items: []state.Item{{Key: "found", Data: []byte(`{"a":1}`), ETag: "1"}}, Token: "next", Metadata: map[string]string{"m": "v"},
	}, response)
}

func TestMetrics(t *testing.T) {
	metrics := telemetry.NewMetrics("app")
	b := state.New(state.Options{AppID: "app", Namespace: "ns", Log: telemetry.Discard(), Metrics: metrics})
	open(t, b, inMemory("s"))
	require.NoError(t, b.Save(t.Context(), "s", save("k", `1`)))
	for range 3 {
		get(t, b, "s", "k")
	}
	require.Error(t, b.Delete(t.Context(), "s", state.DeleteRequest{Key: "k", Condition: state.Condition{ETag: "stale"}}))

	recorder := httptest.NewRecorder()
	metrics.Handler().ServeHTTP(recorder, httptest.NewRequest(http.MethodGet, "/", nil))
	for _, line := range []string{
		`dapr_component_state_count{app_id="app",component="s",namespace="ns",operation="get",success="true"} 3`,
		`dapr_component_state_count{app_id="app",component="s",namespace="ns",operation="set",success="true"} 1`,
		`dapr_component_state_count{app_id="app",component="s",namespace="ns",operation="delete",success="false"} 1`,
		`dapr_component_state_latencies_count{app_id="app",component="s",namespace="ns",operation="get",success="true"} 3`,
	} {
		require.Contains(t, strings.Split(recorder.Body.String(), "\n"), line)
	}
	require.NotContains(t, recorder.Body.String(), "bulk_get", "operations that were never called are not listed")
}
