package statetest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// withKeys opens the store in another sidecar of the app "rekeyed". Each key is one byte in hexadecimal, or "".
func (s *suite) withKeys(t *testing.T, primary, old string) *suite {
	t.Helper()
	spec := s.withPrefix("appid")
	spec.Metadata["primaryEncryptionKey"] = strings.Repeat(primary, 32)
	spec.Metadata["oldEncryptionKeys"] = strings.Repeat(old, 32)
	spec.SecretKeys = map[string]string{"primaryEncryptionKey": "key", "oldEncryptionKeys": "old"}
	spec.Metadata["actorStateStore"] = fmt.Sprint(s.has(Transactions) && s.has(ETags))
	spec.Metadata["encryptActorState"] = fmt.Sprint(primary != "")
	block := state.New(state.Options{AppID: "rekeyed", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	other := &suite{block: block, spec: spec, store: s.store, lacks: s.lacks}
	other.open(t, spec)
	return other
}

// reencrypt runs a re-encryption, and returns the last line of its response.
func (s *suite) reencrypt(t *testing.T, force bool) (last stateapi.ReencryptProgress, err error) {
	t.Helper()
	usage := keyUsage(t, s.block, false)
	body, err := json.Marshal(stateapi.ReencryptRequest{Store: s.store, KeyID: usage.Keys[0].ID, Actors: usage.Actors, Force: force, NoPause: true})
	noError(t, err)
	response := httptest.NewRecorder()
	for _, route := range s.block.Routes() {
		if route.Path == stateapi.ReencryptPath {
			err = route.Handler(response, httptest.NewRequestWithContext(t.Context(), http.MethodPost, route.Path, bytes.NewReader(body)))
		}
	}
	for line := range bytes.Lines(response.Body.Bytes()) {
		noError(t, json.Unmarshal(line, &last))
	}
	return last, err
}

// reencryption tests that only the new key is needed afterwards, and that no concurrent write or delete is undone.
func (s *suite) reencryption(t *testing.T) {
	keyless, former, current := s.withKeys(t, "", ""), s.withKeys(t, "1a", ""), s.withKeys(t, "2b", "1a")
	keyless.save(t, "clear", `{"a": "é<"}`)
	former.save(t, "old", `1`)
	if len(current.get(t, "old").Data) == 0 {
		t.Skip("two sidecars cannot share this store")
	}
	var lifetime state.Condition
	if s.has(TTL) { // Another store refuses it.
		lifetime = ttl("1000")
	}
	noError(t, former.trySave(t, "expiring", `1`, lifetime))
	hasActors := s.has(Transactions) && s.has(ETags)
	if hasActors {
		noError(t, former.block.TransactActorKeys(t.Context(), "cart", "1", []state.Operation{upsert("items", `1`, state.Condition{})}))
	}
	expiry := func(key string) time.Time {
		item, err := current.block.Get(t.Context(), s.store, state.GetRequest{Key: key, Metadata: map[string]string{stateapi.AskExpiryKey: "true"}})
		noError(t, err)
		at, _ := time.Parse(time.RFC3339, item.Metadata["ttlExpireTime"])
		return at
	}
	expires := expiry("expiring")

	want := map[string]string{"clear": `{"a":"é<"}`, "old": `1`, "expiring": `1`}
	var writers sync.WaitGroup
	defer writers.Wait()
	if s.has(ETags) {
		current.changeConcurrently(t, former, &writers, want)
	} else if !slices.Contains(s.block.Components().Capabilities(s.store), ETags) {
		_, err := current.reencrypt(t, false)
		conflict(t, err)
	}
	result, err := current.reencrypt(t, !s.has(ETags))
	writers.Wait()
	noError(t, err)
	if !result.Done || len(result.Left) > 0 {
		t.Fatalf("the result is %+v, want no row left", result)
	}

	later := s.withKeys(t, "2b", "")
	for key, value := range want {
		if value == "" {
			wantMissing(t, later.get(t, key))
		} else {
			wantJSON(t, later.get(t, key).Data, value)
		}
	}
	if hasActors {
		item, err := later.block.GetActorKey(t.Context(), "cart", "1", "items")
		noError(t, err)
		wantJSON(t, item.Data, `1`)
	}
	if after := expiry("expiring"); after.Sub(expires).Abs() > time.Minute || !expiry("old").IsZero() {
		t.Errorf("the values expire at %v and %v, want %v and never", after, expiry("old"), expires)
	}
}

// changeConcurrently saves values through former, and then overwrites, deletes or recreates each in the background.
// It adds their final values to want, with "" for a deleted one.
func (s *suite) changeConcurrently(t *testing.T, former *suite, writers *sync.WaitGroup, want map[string]string) {
	const keysOfEach = 8
	changes := map[string]struct {
		deletes bool
		saves   string
	}{"overwritten": {saves: `2`}, "deleted": {deletes: true}, "recreated": {deletes: true, saves: `3`}}
	var saves []state.SaveRequest
	for name, change := range changes {
		for i := range keysOfEach {
			saves = append(saves, saveJSON(fmt.Sprint(name, i), `1`, state.Condition{}))
			want[fmt.Sprint(name, i)] = change.saves
		}
	}
	noError(t, former.block.Save(t.Context(), s.store, saves))
	for name, change := range changes {
		writers.Go(func() {
			for i := range keysOfEach {
				var err error
				if change.deletes {
					err = s.tryDelete(t, fmt.Sprint(name, i), state.Condition{})
				}
				if err == nil && change.saves != "" {
					err = s.trySave(t, fmt.Sprint(name, i), change.saves, state.Condition{})
				}
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
}

// recreatedRow tests the condition of re-encryption in the race that concurrent writers rarely hit: a key is deleted
// and created again between the read and the write, and a counter gives it the same ETag.
func (s *suite) recreatedRow(t *testing.T) {
	const key = "recreated-row"
	s.save(t, key, `1`)
	read := s.get(t, key)
	noError(t, s.tryDelete(t, key, state.Condition{}))
	s.save(t, key, `2`)
	conflict(t, s.trySave(t, key, `3`, state.Condition{ETag: read.ETag, Metadata: map[string]string{stateapi.ExpectedValue: string(read.Data)}}))
	wantJSON(t, s.get(t, key).Data, `2`)
}
