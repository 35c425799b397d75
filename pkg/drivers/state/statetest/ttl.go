package statetest

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func ttl(seconds string) state.Condition {
	return state.Condition{Metadata: map[string]string{"ttlInSeconds": seconds}}
}

// saveExpiring saves a value with a time to live in each way, and returns the keys.
func (s *suite) saveExpiring(t *testing.T, prefix, seconds string) []string {
	t.Helper()
	const value = `{"short":"lived"}`
	keys := []string{prefix + "plain", prefix + "overwritten", prefix + "created"}
	s.save(t, prefix+"overwritten", `0`)
	for _, key := range keys {
		noError(t, s.trySave(t, key, value, ttl(seconds)))
	}
	if !s.has(Transactions) {
		return keys
	}
	noError(t, s.block.Transact(t.Context(), s.store, []state.Operation{
		upsert(prefix+"transaction", value, ttl(seconds)), upsert(prefix+"beside-one", `1`, state.Condition{}),
	}, nil))
	noError(t, s.block.Transact(t.Context(), s.store, []state.Operation{
		upsert(prefix+"inherited", value, state.Condition{}), upsert(prefix+"own-wins", `1`, ttl("-1")),
	}, ttl(seconds).Metadata))
	return append(keys, prefix+"transaction", prefix+"inherited")
}

func (s *suite) timeToLive(t *testing.T) {
	for _, bad := range []string{"soon", "1.5"} {
		t.Run("refuses "+bad, func(t *testing.T) {
			wantStatus(t, s.trySave(t, "ttl-bad", `1`, ttl(bad)), http.StatusInternalServerError)
			wantMissing(t, s.get(t, "ttl-bad"))
		})
	}

	t.Run("is in the metadata", func(t *testing.T) {
		before := time.Now()
		noError(t, s.trySave(t, "ttl-told", `1`, ttl("100")))
		s.save(t, "ttl-none", `1`)
		expires := func(key string) string {
			item, err := s.block.Get(t.Context(), s.store, state.GetRequest{Key: key, Metadata: map[string]string{stateapi.AskExpiryKey: "true"}})
			noError(t, err)
			return item.Metadata["ttlExpireTime"]
		}
		if told := expires("ttl-none"); told != "" {
			t.Fatalf("a value that stays has the ttlExpireTime %s", told)
		}
		told := expires("ttl-told")
		if told == "" && !s.has(ETags) { // the dashboard warns of these stores
			return
		}
		at, err := time.Parse(time.RFC3339, told)
		if err != nil || at.Sub(before) < 90*time.Second || time.Until(at) > 110*time.Second {
			t.Fatalf("ttlExpireTime is %s, want about 100 s from now", told)
		}
	})

	// All values are written first, so that the test waits only once.
	kept := map[string]func(t *testing.T, key string){
		"without-one":     func(t *testing.T, key string) { s.save(t, key, `1`) },
		"cleared-by--1":   func(t *testing.T, key string) { noError(t, s.trySave(t, key, `1`, ttl("-1"))) },
		"cleared-by-0":    func(t *testing.T, key string) { noError(t, s.trySave(t, key, `1`, ttl("0"))) },
		"cleared-by-none": func(t *testing.T, key string) { s.save(t, key, `1`) },
		"set-again-later": func(t *testing.T, key string) { noError(t, s.trySave(t, key, `1`, ttl("3600"))) },
	}
	for name, write := range kept {
		if name != "without-one" {
			noError(t, s.trySave(t, "ttl-"+name, `0`, ttl("3")))
		}
		write(t, "ttl-"+name)
	}
	noError(t, s.trySave(t, "ttl-unread", `0`, ttl("2"))) // a read could remove it
	// Values that expire soon may be gone before the test can read them.
	for _, key := range s.saveExpiring(t, "ttl-lasting-", "3600") {
		wantJSON(t, s.get(t, key).Data, `{"short":"lived"}`)
	}
	expiring := s.saveExpiring(t, "ttl-", "3")
	if s.has(Transactions) {
		kept["beside-one"] = nil
		kept["own-wins"] = nil
	}
	etag := s.get(t, "ttl-created").ETag

	for _, key := range expiring {
		eventually.True(t, func() bool { return len(s.get(t, key).Data) == 0 }, "%s is gone", key)
		wantMissing(t, s.get(t, key))
	}
	items, err := s.block.BulkGet(t.Context(), s.store, expiring, 0, nil)
	noError(t, err)
	for _, item := range items {
		wantMissing(t, item)
	}
	if s.has(KeyLists) {
		listed, _, err := s.list(t, "ttl-plain", 1000)
		if err != nil || len(listed) > 0 {
			t.Errorf("the list has the expired keys %q, and the error %v", listed, err)
		}
	}
	for name := range kept {
		t.Run(name, func(t *testing.T) { wantJSON(t, s.get(t, "ttl-"+name).Data, `1`) })
	}

	t.Run("an expired value does not exist", func(t *testing.T) {
		noError(t, s.tryDelete(t, "ttl-plain", state.Condition{}))
		if !s.has(ETags) || !s.has(PromptExpiry) {
			return
		}
		noError(t, s.trySave(t, "ttl-unread", `1`, state.Condition{Concurrency: "first-write"}))
		wantJSON(t, s.get(t, "ttl-unread").Data, `1`)
		if etag != "" { // it was read in time
			conflict(t, s.trySave(t, "ttl-created", `2`, state.Condition{ETag: etag}))
		}
		noError(t, s.trySave(t, "ttl-created", `3`, state.Condition{Concurrency: "first-write"}))
		wantJSON(t, s.get(t, "ttl-created").Data, `3`)
	})
}

// refusedTTL checks that a store without expiry saves nothing of a request with a time to live, and takes all others.
func (s *suite) refusedTTL(t *testing.T) {
	for _, never := range []string{"0", "-1"} {
		noError(t, s.trySave(t, "ttl-never", `1`, ttl(never)))
	}
	noError(t, s.tryDelete(t, "ttl-never", ttl("3600"))) // some SDKs give all requests the same metadata
	if slices.Contains(s.block.Components().Capabilities(s.store), TTL) {
		return
	}
	beside := upsert("ttl-beside-refused", `1`, state.Condition{})
	expiring := upsert("ttl-refused", `1`, ttl("3600"))
	wantStatus(t, s.block.Save(t.Context(), s.store, []state.SaveRequest{beside.SaveRequest, expiring.SaveRequest}), http.StatusBadRequest)
	if s.has(Transactions) {
		wantStatus(t, s.block.Transact(t.Context(), s.store, []state.Operation{beside, expiring}, nil), http.StatusBadRequest)
		wantStatus(t, s.block.Transact(t.Context(), s.store, []state.Operation{beside}, expiring.Metadata), http.StatusBadRequest)
	}
	wantMissing(t, s.get(t, beside.Key))
	wantMissing(t, s.get(t, expiring.Key))
}
