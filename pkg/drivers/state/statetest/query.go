package statetest

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// RunQueries compares the queries of the store that spec describes with a model. The store may have other values. It
// must have transactions, and may lack TTL and FastQueries.
func RunQueries(t *testing.T, spec component.Spec, lacks ...string) {
	t.Helper()
	s := suite{spec: spec, store: spec.Name, lacks: lacks}
	t.Run("own keys", s.queryOwnKeys)
	t.Run("model", func(t *testing.T) { s.ofApp(t, "model", "appid").queryModel(t) })
	t.Run("field names", func(t *testing.T) { s.ofApp(t, "fields", "appid").queryFields(t) })
	t.Run("pages", func(t *testing.T) { s.ofApp(t, "pages", "appid").queryPages(t) })
	t.Run("imported documents", func(t *testing.T) { s.ofApp(t, "documents", "appid").transferDocuments(t) })
}

// ofApp opens the store for another app, also as that of its actors.
func (s *suite) ofApp(t *testing.T, id, keyPrefix string) *suite {
	t.Helper()
	app := *s
	app.block = state.New(state.Options{AppID: id, Namespace: "ns", Rules: Patient(t), Log: telemetry.Discard(), Metrics: telemetry.NewMetrics("app")})
	app.spec = s.withPrefix(keyPrefix)
	app.spec.Metadata["actorStateStore"] = "true"
	app.open(t, app.spec)
	return &app
}

func toJSON(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	noError(t, err)
	return string(text)
}

func (s *suite) query(t *testing.T, query object) state.Answer {
	t.Helper()
	response, err := s.block.Query(t.Context(), s.store, []byte(toJSON(t, query)), nil)
	if err != nil {
		t.Fatalf("%s: %v", toJSON(t, query), err)
	}
	return response
}

// queryAll reads all pages, and checks that only the last one is short.
func (s *suite) queryAll(t *testing.T, filter object, sort []object, limit int) (items []state.Item) {
	t.Helper()
	for token := ""; ; {
		page := s.query(t, object{"filter": filter, "sort": sort, "page": object{"limit": limit, "token": token}})
		afterShortPage := limit > 0 && len(items)%limit > 0 && len(page.Items) > 0
		if afterShortPage || limit > 0 && len(page.Items) > limit || len(items) > 10_000 {
			t.Fatalf("%s: a page has %d items after %d, with a limit of %d", toJSON(t, sort), len(page.Items), len(items), limit)
		}
		items = append(items, page.Items...)
		token = page.Token
		if token == "" {
			break
		}
	}
	if len(sort) == 0 { // the order is the database's own
		slices.SortFunc(items, func(a, b state.Item) int { return strings.Compare(a.Key, b.Key) })
	}
	return items
}

func wantKeys(t *testing.T, items []state.Item, want []string, query ...any) {
	t.Helper()
	got := make([]string, len(items))
	for i, item := range items {
		got[i] = item.Key
	}
	if !slices.Equal(got, want) {
		t.Fatalf("%s finds\n%q, want\n%q", toJSON(t, query), got, want)
	}
}

func (s *suite) queryOwnKeys(t *testing.T) {
	// The prefixes are beginnings of each other, differ in case, or match each other as patterns.
	var apps []*suite
	for _, a := range [][2]string{
		{"own", "appid"}, {"own2", "appid"}, {"OWN", "appid"}, {"o_n", "appid"}, {"o%", "appid"}, {"o.n", "appid"},
		{"own", "namespace"}, {"own", "name"}, {"own", "it's"}, {"own", "none"},
	} {
		apps = append(apps, s.ofApp(t, a[0], a[1]))
	}
	valueOf := func(i int) string { return fmt.Sprintf(`{"kind":"own","app":%d}`, i) }
	const marker, database = "outbox-6ba7b810-9dad-11d1-80b4-00c04fd430c8", "outbox-00000000-0000-0000-0000-000000000000"
	for i, app := range apps {
		none := state.Condition{}
		noError(t, app.block.Save(t.Context(), s.store, []state.SaveRequest{
			saveJSON("a", valueOf(i), none), saveJSON("z", valueOf(i), none), saveJSON("deleted", valueOf(i), none),
			{Key: marker, Value: []byte(`"saved"`)}, {Key: database, Value: []byte("id")},
		}))
		noError(t, app.tryDelete(t, "deleted", none))
		noError(t, app.block.TransactActorKeys(t.Context(), "cart", "1", []state.Operation{upsert("actor", valueOf(i), none)}))
		if s.has(TTL) {
			noError(t, app.trySave(t, "expired", valueOf(i), ttl("1")))
		}
	}
	for i, app := range apps {
		eventually.True(t, func() bool { return len(app.get(t, "expired").Data) == 0 }, "the value expires")
		wantKeys(t, app.queryAll(t, object{"EQ": object{"kind": "own"}}, nil, 0), []string{"a", "z"}, "app", i)
		items := app.queryAll(t, nil, nil, 1)
		for _, item := range items {
			stored := app.get(t, item.Key)
			if item.Key == marker || item.Key == database || item.ETag != stored.ETag || string(item.Data) != string(stored.Data) {
				t.Fatalf("app %d finds %+v, and has %+v", i, item, stored)
			}
		}
		if shares := slices.Contains([]string{"name", "none"}, app.spec.Metadata["keyPrefix"]); !shares { // other tests have such keys
			wantKeys(t, items, []string{"a", "z"}, "app", i)
		}
	}
}

func (s *suite) queryModel(t *testing.T) {
	const seed = 1
	m := &model{Rand: rand.New(rand.NewPCG(seed, 0)), values: object{"k90": json.Number("9"), "k91": "a", "k92": object{}}}
	for i := range 60 {
		m.values[fmt.Sprintf("k%02d", i)] = m.value()
	}
	saves := []state.SaveRequest{{Key: "k93", Value: []byte("no JSON \xff")}}
	for key, value := range m.values {
		saves = append(saves, saveJSON(key, toJSON(t, value), state.Condition{}))
	}
	m.values["k93"] = nil
	noError(t, s.block.Save(t.Context(), s.store, saves))

	check := func(filter object, sort []object, limit int) {
		t.Helper()
		items := s.queryAll(t, filter, sort, limit)
		wantKeys(t, items, m.keys(filter, sort), filter, sort, limit)
		for _, item := range items {
			if value := m.values[item.Key]; value != nil {
				wantJSON(t, item.Data, toJSON(t, value))
			} else if string(item.Data) != string(saves[0].Value) {
				t.Fatalf("the value of %s is %q", item.Key, item.Data)
			}
		}
	}
	count, depth, limit := 100, 2, 3
	if !s.has(FastQueries) {
		count, depth, limit = 15, 1, 12
	}
	for _, order := range []string{"ASC", "desc"} {
		check(nil, []object{{"key": "a", "order": order}}, limit)
	}
	for range count {
		check(m.filter(depth), m.sort(), pick(m, []int{0, 0, 7, 25}))
	}
}

func (s *suite) queryFields(t *testing.T) {
	saves := []state.SaveRequest{saveJSON("none", `{"a":{"b":1},"list":[1,"a"]}`, state.Condition{})}
	for i, name := range oddFields() {
		for n := 1; n <= 2; n++ {
			saves = append(saves, saveJSON(fmt.Sprint(i, "-", n), toJSON(t, object{name: n, "in": object{name: n}}), state.Condition{}))
		}
	}
	noError(t, s.block.Save(t.Context(), s.store, saves))
	for i, name := range oddFields() {
		one, two := fmt.Sprint(i, "-1"), fmt.Sprint(i, "-2")
		wantKeys(t, s.queryAll(t, object{"EQ": object{name: 1}}, nil, 0), []string{one}, name)
		sort := []object{{"key": name, "order": "DESC"}}
		wantKeys(t, s.queryAll(t, object{"GT": object{"in." + name: 0}}, sort, 0), []string{two, one}, name)
	}
	wantKeys(t, s.queryAll(t, object{"EQ": object{"a": object{"b": 1}}}, nil, 0), []string{"none"}, "an object")
	wantKeys(t, s.queryAll(t, object{"EQ": object{"list": []any{1, "a"}}}, nil, 0), []string{"none"}, "an array")
	wantKeys(t, s.queryAll(t, object{"EQ": object{"a.b": object{"$gt": 0}}}, nil, 0), nil, "an object like an operator")
}

func (s *suite) queryPages(t *testing.T) {
	for i := range 6 {
		s.save(t, fmt.Sprint("k", i), fmt.Sprintf(`{"n":%d}`, i/3))
	}
	page := func(token string) state.Answer {
		t.Helper()
		return s.query(t, object{"sort": []object{{"key": "n", "order": "DESC"}}, "page": object{"limit": 2, "token": token}})
	}
	wantKeys(t, page("2").Items, []string{"k5", "k0"}, "a token of Dapr")
	first := page("")
	wantKeys(t, first.Items, []string{"k3", "k4"}, "the first page")

	// Changes on earlier pages do not move the later ones.
	noError(t, s.block.DeleteBulk(t.Context(), s.store, []state.DeleteRequest{{Key: "k3"}, {Key: "k4"}}))
	second := page(first.Token)
	wantKeys(t, second.Items, []string{"k5", "k0"}, "the second page")
	s.save(t, "new", `{"n":2}`)
	wantKeys(t, page(second.Token).Items, []string{"k1", "k2"}, "the third page")

	for _, query := range []string{`{"sort":[{"key":"n","order":"ASC; --"}]}`, `{"page":{"token":"none"}}`, `{"filter":{"EQ":{"n":"\u0000"}}}`} {
		_, err := s.block.Query(t.Context(), s.store, []byte(query), nil)
		wantStatus(t, err, http.StatusBadRequest)
	}
}
