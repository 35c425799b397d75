package httpapi

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
)

// node is one path segment in the tree of routes.
type node struct {
	static map[string]*node
	param  *node
	routes []*Route // whose path ends here
	rest   []*Route // whose path ends in "{name...}" from here on
}

// add adds the route to the tree. It fails if another route has the same method
// and path.
func (n *node) add(route *Route) error {
	ends := &n.routes
	for path := route.Path; path != ""; {
		var segment string
		segment, path = nextSegment(path)
		switch {
		case !isParam(segment):
			child := n.static[segment]
			if child == nil {
				child = new(node)
				if n.static == nil {
					n.static = make(map[string]*node)
				}
				n.static[segment] = child
			}
			n = child
		case strings.HasSuffix(segment, "...}"):
			ends, path = &n.rest, ""
			continue
		default:
			if n.param == nil {
				n.param = new(node)
			}
			n = n.param
		}
		ends = &n.routes
	}
	for _, other := range *ends {
		if overlap(route.Methods, other.Methods) {
			return fmt.Errorf("routes %s %v and %s %v overlap", route.Path, route.Methods, other.Path, other.Methods)
		}
	}
	*ends = append(*ends, route)
	return nil
}

// match returns the route for a clean escaped path, or nil. If a path with a
// trailing slash has no route, or only one with {name...}, a route without the slash counts.
func (n *node) match(method, path string) *Route {
	route := n.find(method, path)
	if len(path) > 1 && path[len(path)-1] == '/' && (route == nil || takesRest(route)) {
		if other := n.find(method, path[:len(path)-1]); route == nil || other != nil && !takesRest(other) {
			return other
		}
	}
	return route
}

func takesRest(route *Route) bool { return strings.HasSuffix(route.Path, "...}") }

// find prefers a fixed segment to {name}, and {name} to {name...}. If the
// preferred branch has no route for the method, find tries the next one.
func (n *node) find(method, path string) *Route {
	if path == "" {
		return pick(n.routes, method)
	}
	segment, tail := nextSegment(path)
	if child := n.static[segment]; child != nil {
		if route := child.find(method, tail); route != nil {
			return route
		}
	}
	if n.param != nil && segment != "" {
		if route := n.param.find(method, tail); route != nil {
			return route
		}
	}
	if path == "/" && n.param != nil && pick(n.param.routes, method) != nil {
		return nil // {name...} only extends {name} here, which is never empty
	}
	return pick(n.rest, method)
}

func pick(routes []*Route, method string) *Route {
	for _, route := range routes {
		if len(route.Methods) == 0 || slices.Contains(route.Methods, method) {
			return route
		}
	}
	return nil
}

func overlap(a, b []string) bool {
	return len(a) == 0 || len(b) == 0 || slices.ContainsFunc(a, func(m string) bool { return slices.Contains(b, m) })
}

func isParam(segment string) bool {
	return len(segment) > 2 && segment[0] == '{' && segment[len(segment)-1] == '}'
}

// route finds the request's route and stores its pattern in r.Pattern for
// Param.
func (a *api) route(r *http.Request) *Route {
	route := a.root.match(r.Method, cleanPath(SentPath(r.URL)))
	if route == nil || route.YieldsToApp && namesApp(r) {
		route = &a.fallback
	}
	r.Pattern = route.Path
	return route
}

// namesApp reports whether the header dapr-app-id or basic authentication names an app to call.
func namesApp(r *http.Request) bool {
	user, id, _ := r.BasicAuth()
	return r.Header.Get("Dapr-App-Id") != "" || user == "dapr-app-id" && id != ""
}
