package statetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/blocks/state/driver"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// oddNames returns names that a database may take for a command, a pattern, a path or another of the names.
func oddNames() []string {
	return []string{
		"n", "N", "n ", "n  ", " n", "n n", "n\t", "n.", "n/", "ñ", "n\u0303", "n\u200b", "ss", "ß",
		"n\x00", "n\x00a", "n\x00b", "n\x01", "n\x7f", "n\u0085", "n\n", "n\r\nget n\r\n",
		"n\xff", "n\xfe", "n\uFFFD", "n🚀", "n🚁",
		"n/a", "n//a", "/n", "n/../a", ".", "..", `n\`, `n\a`, "n?", "n?a=b", "n#a", "n%", "n%20", "n%2Fa", "n+", "n_", "na",
		"n*", "n[a]", "n(", "$n", "n.a", "{n}", "n{", "n}", "n|", "|n", "n'", "n' OR '1'='1", `n"`, "n;--", "n<a>&",
	}
}

// longNames returns names around the limits of databases. They differ only at their ends, and cannot be compressed.
func longNames() []string {
	random := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, 70_000)
	for i := range text {
		text[i] = "abcdefghijklmnopqrstuvwxyz0123456789"[random.IntN(36)]
	}
	names := []string{strings.Repeat("é", 200), strings.Repeat("世", 400)}
	for _, length := range []int{250, 500, 1020, 2000, 3000, len(text)} {
		names = append(names, string(text[:length])+"a", string(text[:length])+"b")
	}
	return names
}

// refused reports whether err is the response to a key that breaks the rule of the driver. Other errors fail the test.
func refused(t *testing.T, name string, err error) bool {
	t.Helper()
	if err == nil {
		return false
	}
	var broken *driver.KeyError
	if !errors.As(err, &broken) {
		t.Fatalf("%.60q neither works nor is refused with a rule: %.500s", name, err)
	}
	wantStatus(t, err, http.StatusBadRequest)
	if !strings.Contains(err.Error(), broken.Rule) || len(err.Error()) > 2000 {
		t.Fatalf("the message must be short and state the rule %q: %.500s", broken.Rule, err)
	}
	return true
}

// oddKeys checks that each key works in all operations and is told from the others, or is refused with a rule.
func (s *suite) oddKeys(t *testing.T) {
	s = s.beside(t, "odd", s.spec.Metadata["keyPrefix"]+"odd") // a cluster may need that prefix for transactions
	var keys []string
	for _, key := range append(oddNames(), longNames()...) {
		if refused(t, key, s.trySave(t, key, strconv.Itoa(len(keys)), state.Condition{})) {
			s.wantRefused(t, key)
		} else {
			keys = append(keys, key)
		}
	}
	if !slices.Contains(keys, "n") {
		t.Fatal("the key n is refused")
	}
	items, err := s.block.BulkGet(t.Context(), s.store, keys, 0, nil)
	noError(t, err)
	for i, key := range keys {
		if got := s.get(t, key).Data; !sameJSON(got, strconv.Itoa(i)) || !sameJSON(items[i].Data, strconv.Itoa(i)) {
			t.Fatalf("key %.60q has the value %q, and %q in bulk, want %d", key, got, items[i].Data, i)
		}
	}
	if s.has(KeyLists) {
		s.listOddKeys(t, keys)
	}
	for i, key := range keys {
		wantJSON(t, s.get(t, key).Data, strconv.Itoa(i)) // the writes of the other keys have not changed it
		if s.has(Transactions) {
			noError(t, s.block.Transact(t.Context(), s.store, []state.Operation{
				upsert(key, `"changed"`, state.Condition{}), upsert("beside", `1`, state.Condition{}),
			}, nil))
			wantJSON(t, s.get(t, key).Data, `"changed"`)
		}
		noError(t, s.tryDelete(t, key, state.Condition{}))
		wantMissing(t, s.get(t, key))
	}
}

// wantRefused checks the other operations for a key that cannot be saved. If only the server
// knows the rule, reads and deletes may find nothing instead.
func (s *suite) wantRefused(t *testing.T, key string) {
	t.Helper()
	ctx := t.Context()
	item, err := s.block.Get(ctx, s.store, state.GetRequest{Key: key})
	if !refused(t, key, err) {
		wantMissing(t, item)
	}
	items, err := s.block.BulkGet(ctx, s.store, []string{"beside", key}, 0, nil)
	if !refused(t, key, err) {
		wantMissing(t, items[1])
	}
	refused(t, key, s.tryDelete(t, key, state.Condition{}))
	refused(t, key, s.block.DeleteBulk(ctx, s.store, []state.DeleteRequest{{Key: "beside"}, {Key: key}}))
	if s.has(Transactions) {
		err := s.block.Transact(ctx, s.store, []state.Operation{upsert("beside", `1`, state.Condition{}), upsert(key, `1`, state.Condition{})}, nil)
		if !refused(t, key, err) {
			t.Fatalf("a transaction takes the key %.60q, which a save refuses", key)
		}
		wantMissing(t, s.get(t, "beside"))
	}
	if !refused(t, key, s.block.Save(ctx, s.store, []state.SaveRequest{saveJSON("bulk", `1`, state.Condition{}), saveJSON(key, `1`, state.Condition{})})) {
		t.Fatalf("a bulk save takes the key %.60q, which a save refuses", key)
	}
	noError(t, s.tryDelete(t, "bulk", state.Condition{}))
}

// listOddKeys uses each odd name as a prefix. keys are all that the store has.
func (s *suite) listOddKeys(t *testing.T, keys []string) {
	t.Helper()
	for _, prefix := range slices.Concat([]string{"", "n\xf0\x9f"}, oddNames(), longNames()) {
		got, _, err := s.list(t, prefix, 1000)
		want := slices.DeleteFunc(slices.Sorted(slices.Values(keys)), func(key string) bool { return !strings.HasPrefix(key, prefix) })
		if refused(t, prefix, err) && !slices.Contains(keys, prefix) {
			continue
		}
		if !slices.Equal(got, want) {
			t.Fatalf("the keys that begin with %.60q are %.60q, want %.60q", prefix, got, want)
		}
	}
}

// oddAppIDs checks that an app with any ID has keys of its own, or is told the rule.
func (s *suite) oddAppIDs(t *testing.T) {
	var apps []*suite
	for _, id := range []string{"id", "ID", "i_", "i%", "i*", "i d", "i/d", "$id", "{id}", "i\x00d", "i\r\nd", "id🚀", long(3000)} {
		app := *s
		app.block = state.New(state.Options{AppID: id, Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
		app.spec = s.withPrefix("appid")
		app.open(t, app.spec)
		if !refused(t, id, app.trySave(t, "own", strconv.Itoa(len(apps)), state.Condition{})) {
			app.save(t, fmt.Sprint("own-", len(apps)), `1`)
			apps = append(apps, &app)
		}
	}
	for i, app := range apps {
		wantJSON(t, app.get(t, "own").Data, strconv.Itoa(i))
		if !s.has(KeyLists) {
			continue
		}
		got, _, err := app.list(t, "", 1000)
		noError(t, err)
		if want := []string{"own", fmt.Sprint("own-", i)}; !slices.Equal(got, want) {
			t.Fatalf("the keys are %q, want %q", got, want)
		}
	}
}
