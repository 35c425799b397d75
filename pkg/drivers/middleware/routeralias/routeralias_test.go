package routeralias_test

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dapr/components-contrib/metadata"
	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/middleware/routeralias"
)

func open(t *testing.T, settings map[string]string) (func(http.Handler) http.Handler, error) {
	t.Helper()
	return routeralias.New(nil).GetHandler(t.Context(), contrib.Metadata{Base: metadata.Base{Properties: settings}})
}

// Settings of middleware.http.routeralias: routes.
func TestRoutes(t *testing.T) {
	for name, settings := range map[string]map[string]string{
		"YAML": {"routes": `
/list: /v1.0/invoke/shop/method/list
/items/{id}: /item
/items/new: /new
/items/{id}/{part}: /part
/items/{id}/price: /price
/years/{year:[0-9]{4}}: /year
`},
		"JSON": {"Routes": `{"/list": "/v1.0/invoke/shop/method/list", "/items/{id}": "/item", "/items/new": "/new", "/items/{id}/{part}": "/part",
			"/items/{id}/price": "/price", "/years/{year:[0-9]{4}}": "/year"}`},
		"old component": {
			"/list": "/v1.0/invoke/shop/method/list", "/items/{id}": "/item", "/items/new": "/new", "/items/{id}/{part}": "/part",
			"/items/{id}/price": "/price", "/years/{year:[0-9]{4}}": "/year",
		},
	} {
		t.Run(name, func(t *testing.T) {
			wrap, err := open(t, settings)
			require.NoError(t, err)
			for path, want := range map[string]string{
				"/list?id=123":     "/v1.0/invoke/shop/method/list?id=123",
				"/list/":           "/list/",
				"/items/5":         "/item?id=5",
				"/items/a%2Fb%20c": "/part?id=a&part=b+c",
				"/items/5?x=1":     "/item?x=1&id=5",
				"/items/5?x=a;5%":  "/item?x=a;5%&id=5",
				"/items/new":       "/new",
				"/items/5/price":   "/price?id=5",
				"/items/5/color":   "/part?id=5&part=color",
				"/years/2026":      "/year?year=2026",
				"/years/26":        "/years/26",
				"/other%2F?a=b":    "/other%2F?a=b",
			} {
				w := httptest.NewRecorder()
				wrap(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = w.Write([]byte(r.URL.RequestURI()))
				})).ServeHTTP(w, httptest.NewRequest(http.MethodGet, path, nil))
				require.Equal(t, want, w.Body.String(), path)
			}
		})
	}
}

func TestMistakes(t *testing.T) {
	for routes, want := range map[string]string{
		`[1]`:                      "routes is not a YAML or JSON object",
		`{"list": "/x"}`:           `the route "list": "/x" does not consist of two paths`,
		`{"/list": "http://x"}`:    `the route "/list": "http://x" does not consist of two paths`,
		`{"/a/{b": "/x"}`:          `the route "/a/{b": a { has no }`,
		`{"/a/{b:[}": "/x"}`:       `missing closing ]`,
		`{"/a/{b:(c|d)}": "/x"}`:   "use (?:…)",
		`{"/a/{}": "/x"}`:          "has no name",
		`{"/a/{b:c{1}": "/x"}`:     "a { has no }",
		`{"/a": "/x", "/a": "/y"}`: "already set",
	} {
		_, err := open(t, map[string]string{"routes": routes})
		require.ErrorContains(t, err, want, routes)
	}
}

func TestTargetKeepsItsQuery(t *testing.T) {
	wrap, err := open(t, map[string]string{"/order": "/v1.0/publish/bus/orders?metadata.rawPayload=true"})
	require.NoError(t, err)
	var got string
	wrap(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { got = r.RequestURI })).ServeHTTP(nil, httptest.NewRequest(http.MethodPost, "/order?a=b", nil))
	require.Equal(t, "/v1.0/publish/bus/orders?metadata.rawPayload=true&a=b", got)
}
