package search_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/search"
	"github.com/hyperdapr/dapr/pkg/drivers/search/sqlite"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/runtime/testhooks"
)

func init() { search.Drivers.Register("search.replaced", sqlite.New) }

var inTestRun testhooks.Hooks = struct{ testhooks.Hooks }{}

// sidecarOf returns a sidecar whose store s is in a directory.
func sidecarOf(t *testing.T, hooks testhooks.Hooks, dir, disposable string) api {
	t.Helper()
	a := newAPI(t, hooks)
	settings := map[string]string{"connectionString": filepath.Join(dir, "s.db"), testapi.DisposableSetting: disposable}
	require.NoError(t, a.Components().Open(t.Context(), component.Spec{Name: "s", Type: "search.replaced", Version: "v1", Metadata: settings}))
	t.Cleanup(func() { a.Components().Close(context.WithoutCancel(t.Context()), "s") })
	return a
}

// reset drains the sidecars at the same time, as "dapr test" does.
func reset(sidecars ...api) {
	var group sync.WaitGroup
	for _, a := range sidecars {
		group.Go(func() {
			_, err := a.Drain(a.Context())
			assert.NoError(a.T, err)
		})
	}
	group.Wait()
}

func (a api) describeIndex() string {
	a.Helper()
	w := httptest.NewRecorder()
	a.server.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1.0-alpha1/search/s/indexes/i", nil))
	require.Equal(a.T, http.StatusOK, w.Code, w.Body.String())
	return w.Body.String()
}

const byTitle = `{"metadata": {"sortableAttributes": "title"}}`

func TestAResetEmptiesAnIndexAndKeepsItsSettings(t *testing.T) {
	dir := t.TempDir()
	app, other := sidecarOf(t, inTestRun, dir, "true"), sidecarOf(t, inTestRun, dir, "true")
	reset(app, other) // the app creates its index at its first use
	app.post(http.StatusOK, "s/indexes/i", byTitle)
	created := app.describeIndex()
	app.put(slices.Repeat([]string{`{"title": "tea"}`}, 1000)...)
	app.post(http.StatusOK, "s/indexes/i/documents", `{"documents": [{"id": "on the second page", "content": "e30="}]}`)

	reset(app, other)
	require.JSONEq(t, created, other.describeIndex())
	require.Empty(t, other.query(`"text": "tea"`).GetHits())
	app.put(`{"title": "tea"}`)
	require.Len(t, other.query(`"text": "tea"`).GetHits(), 1)
}

func TestEachTestCanCreateItsIndex(t *testing.T) {
	dir := t.TempDir()
	app, other := sidecarOf(t, inTestRun, dir, "true"), sidecarOf(t, inTestRun, dir, "true")
	const inGerman = `{"metadata": {"language": "de"}}`
	for i, settings := range []string{"{}", "{}", byTitle, byTitle, "{}", inGerman} {
		app.post(http.StatusOK, "s/indexes/i", settings)
		app.post(http.StatusConflict, "s/indexes/i", settings)
		if 2 <= i && i <= 4 { // a request without settings keeps those that the index has
			require.Contains(t, app.describeIndex(), "title")
		} else {
			require.NotContains(t, app.describeIndex(), "title")
		}
		app.put(`{}`)
		reset(app, other)
	}
	app.put(`{}`)
	other.post(http.StatusConflict, "s/indexes/i", byTitle)
	require.Len(t, app.query("").GetHits(), 1)
}

func TestRequestsDuringAResetFindTheIndex(t *testing.T) {
	dir := t.TempDir()
	app, other := sidecarOf(t, inTestRun, dir, "true"), sidecarOf(t, inTestRun, dir, "true")
	app.post(http.StatusOK, "s/indexes/i", "")
	var resets sync.WaitGroup
	defer resets.Wait()
	for range 20 {
		resets.Go(func() { reset(app, other) })
		app.put(`{}`)
		other.query("")
	}
}

func TestAResetEmptiesOnlyReplacedStores(t *testing.T) {
	for _, a := range []api{sidecarOf(t, inTestRun, t.TempDir(), ""), sidecarOf(t, nil, t.TempDir(), "true")} {
		a.post(http.StatusOK, "s/indexes/i", "")
		reset(a)
		a.post(http.StatusConflict, "s/indexes/i", "")
		a.put(`{}`)
		reset(a)
		require.Len(t, a.query("").GetHits(), 1)
	}
}
