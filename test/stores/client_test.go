package stores

import (
	"maps"
	"net/http"
	"testing"

	contribmetadata "github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/state"
	"github.com/dapr/kit/logger"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// with returns the component with one more setting.
func with(s component.Spec, name, value string) component.Spec {
	s.Metadata = maps.Clone(s.Metadata)
	s.Metadata[name] = value
	return s
}

// asCommand is the metadata with which exports, imports and re-encryption read.
var asCommand = map[string]string{"daprExpiry": "true"}

// client calls one store, as the app "app".
type client struct {
	*state.Block
	t *testing.T
}

func newClient(t *testing.T, s component.Spec) client {
	t.Helper()
	return client{open(t, s), t}
}

func jsonValue(key, value string) state.SaveRequest {
	return state.SaveRequest{Key: key, Value: []byte(value), JSON: true}
}

func bytesValue(key, value string) state.SaveRequest {
	return state.SaveRequest{Key: key, Value: []byte(value)}
}

func upsertOf(r state.SaveRequest, c state.Condition) state.Operation {
	r.Condition = c
	return state.Operation{Type: "upsert", SaveRequest: r}
}

func deleteOf(key string, c state.Condition) state.Operation {
	return state.Operation{Type: "delete", SaveRequest: state.SaveRequest{Key: key, Condition: c}}
}

func (c client) save(r ...state.SaveRequest) error { return c.Save(c.t.Context(), "statestore", r) }

func (c client) transact(o ...state.Operation) error {
	return c.Transact(c.t.Context(), "statestore", o, nil)
}

func (c client) get(key string) state.Item {
	c.t.Helper()
	item, err := c.Get(c.t.Context(), "statestore", state.GetRequest{Key: key})
	require.NoError(c.t, err)
	return item
}

// want checks the bytes of a key, alone and in bulk.
func (c client) want(key, value string) {
	c.t.Helper()
	require.Equal(c.t, value, string(c.get(key).Data))
	items, err := c.BulkGet(c.t.Context(), "statestore", []string{key, "none"}, 0, nil)
	require.NoError(c.t, err)
	require.Equal(c.t, value, string(items[0].Data))
}

// keys returns the keys with a prefix, which it lists in pages of two.
func (c client) keys(prefix string) (keys []string) {
	c.t.Helper()
	for token, more := "", true; more; more = token != "" {
		page, err := c.Keys(c.t.Context(), "statestore", state.KeysRequest{Prefix: prefix, Limit: 2, Token: token})
		require.NoError(c.t, err)
		keys = append(keys, page.Keys...)
		token = page.Token
	}
	return keys
}

// query returns the results as key=value, and the token.
func (c client) query(query string) (results []string, token string) {
	c.t.Helper()
	response, err := c.Query(c.t.Context(), "statestore", []byte(query), nil)
	require.NoError(c.t, err)
	for _, item := range response.Items {
		results = append(results, item.Key+"="+string(item.Data))
	}
	return results, response.Token
}

// wantRule checks that err has the status 400 and states the rule.
func wantRule(t *testing.T, err error, rule string) {
	t.Helper()
	var e *apierror.Error
	require.ErrorAs(t, err, &e)
	require.Equal(t, http.StatusBadRequest, e.HTTP, err.Error())
	require.ErrorContains(t, err, rule)
}

// libraryFixed is the message of the checks that show a bug for which we have code of our own.
const libraryFixed = "the library has fixed this bug: see whether its driver can replace ours"

// openLibrary opens a driver of components-contrib, which Dapr and our first release use unchanged.
func openLibrary(t *testing.T, newDriver func(logger.Logger) contrib.Store, s component.Spec) contrib.Store {
	t.Helper()
	driver := newDriver(telemetry.ForDriver(telemetry.Discard()))
	require.NoError(t, driver.Init(t.Context(), contrib.Metadata{Base: contribmetadata.Base{Properties: s.Metadata}}))
	t.Cleanup(func() { require.NoError(t, driver.Close()) })
	return driver
}

// shareValues checks that the library's driver and ours read each other's values.
func shareValues(t *testing.T, ours client, library contrib.Store) {
	t.Helper()
	for text, decoded := range map[string]any{
		`{"list":[{"n":1}],"text":"é"}`: map[string]any{"list": []any{map[string]any{"n": 1.0}}, "text": "é"},
		`[1.5,null]`:                    []any{1.5, nil},
		`"text"`:                        "text",
		`42`:                            42.0,
		`true`:                          true,
		"no JSON":                       []byte("no JSON"),
	} {
		equal, r := require.JSONEq, jsonValue("shared", text)
		if _, isBytes := decoded.([]byte); isBytes {
			r.JSON, equal = false, func(t require.TestingT, want, got string, _ ...any) { require.Equal(t, want, got) }
		}
		require.NoError(t, ours.save(r))
		got, err := library.Get(t.Context(), &contrib.GetRequest{Key: "app||shared"})
		require.NoError(t, err)
		equal(t, text, string(got.Data))

		require.NoError(t, library.Set(t.Context(), &contrib.SetRequest{Key: "app||shared", Value: decoded, ETag: got.ETag}))
		equal(t, text, string(ours.get("shared").Data))
	}
}
