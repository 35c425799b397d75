// Package routeralias gives paths of the API other names. If several patterns match a path, the
// most exact one counts; the library's driver takes any of them.
package routeralias

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/middleware"
	"github.com/dapr/kit/logger"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
	"github.com/hyperdapr/dapr/pkg/runtime/urlquery"
)

const setting = "routes"

// New returns a middleware that is not configured yet.
func New(logger.Logger) contrib.Middleware { return middleware{} }

type middleware struct{}

// alias is one entry of the routes.
type alias struct {
	pattern *regexp.Regexp
	names   []string // of the parameters
	fixed   int      // the length of the text outside parameters
	to      string
}

// GetHandler implements contrib.Middleware.
func (middleware) GetHandler(_ context.Context, m contrib.Metadata) (func(http.Handler) http.Handler, error) {
	routes, err := parse(m)
	if err != nil {
		return nil, err
	}
	exact, patterns := make(map[string]string), []*alias(nil)
	for _, from := range slices.Sorted(maps.Keys(routes)) {
		to := routes[from]
		if !strings.HasPrefix(from, "/") || !strings.HasPrefix(to, "/") {
			return nil, fmt.Errorf("the route %q: %q does not consist of two paths: each begins with /", from, to)
		}
		if !strings.Contains(from, "{") {
			exact[from] = to
			continue
		}
		a, err := compile(from)
		if err != nil {
			return nil, fmt.Errorf("the route %q: %w", from, err)
		}
		a.to = to
		patterns = append(patterns, a)
	}
	slices.SortStableFunc(patterns, func(a, b *alias) int { return cmp.Compare(b.fixed, a.fixed) })
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if to, ok := exact[r.URL.Path]; ok {
				change(r, to, r.URL.RawQuery)
			} else {
				for _, a := range patterns {
					if values := a.pattern.FindStringSubmatch(r.URL.Path); values != nil {
						change(r, a.to, urlquery.Join(r.URL.RawQuery, a.query(values[1:])))
						break
					}
				}
			}
			next.ServeHTTP(w, r)
		})
	}, nil
}

// parse returns the new path for each old one. In old components, each route is a setting.
func parse(m contrib.Metadata) (map[string]string, error) {
	text, _ := m.GetProperty(setting)
	if text == "" || len(m.Properties) > 1 {
		return m.Properties, nil
	}
	var routes map[string]string
	if err := yaml.UnmarshalStrict([]byte(text), &routes); err != nil {
		return nil, fmt.Errorf("%s is not a YAML or JSON object with a path for each path: %w", setting, err)
	}
	return routes, nil
}

// change sends a request to a route, whose own query comes before the given one.
func change(r *http.Request, route, query string) {
	path, own, _ := strings.Cut(route, "?")
	r.URL.Path, r.URL.RawPath, r.URL.RawQuery = path, "", urlquery.Join(httpapi.EscapeIllegal(own), query)
	r.RequestURI = r.URL.RequestURI()
}

// query returns the parameters of the path as a query.
func (a *alias) query(values []string) string {
	q := make(url.Values)
	for i, name := range a.names {
		q.Add(name, values[i])
	}
	return q.Encode()
}

// compile reads a path with the parameters {name}, which is one segment, or {name:REGEXP}.
func compile(path string) (*alias, error) {
	a := new(alias)
	expression := "^"
	for path != "" {
		before, rest, found := strings.Cut(path, "{")
		expression += regexp.QuoteMeta(before)
		a.fixed += len(before)
		if !found {
			break
		}
		end := closing(rest)
		if end < 0 {
			return nil, errors.New("a { has no }")
		}
		name, want, own := strings.Cut(rest[:end], ":")
		if !own {
			want = "[^/]+"
		}
		parameter, err := regexp.Compile(want)
		if err != nil {
			return nil, err
		}
		if name == "" || parameter.NumSubexp() > 0 {
			return nil, fmt.Errorf("{%s} has no name, or groups in its expression: use (?:…)", rest[:end])
		}
		a.names = append(a.names, name)
		expression += "(" + want + ")"
		path = rest[end+1:]
	}
	var err error
	a.pattern, err = regexp.Compile(expression + "$")
	return a, err
}

// closing returns the index of the } that ends a parameter, or -1.
func closing(text string) int {
	depth := 1
	for i, c := range text {
		switch c {
		case '{':
			depth++
		case '}':
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return -1
}
