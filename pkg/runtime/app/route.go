package app

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// This file turns a route that a user has configured, such as that of a subscription, into a call of an HTTP app.

// RouteRequest returns the request for a route, which keeps its query and its escapes. A path with a percent sign that begins
// no escape is plain text. So is "#", because SDKs derive routes from topics such as "sensors/#".
func RouteRequest(verb, route string, header http.Header, body []byte) *Request {
	path, query, _ := strings.Cut(route, "?")
	req := &Request{Verb: verb, Path: path, Query: httpapi.EscapeIllegal(query), Header: header, Data: body, ContentLength: int64(len(body))}
	if plain, err := url.PathUnescape(path); err == nil && plain != path {
		req.Path = plain
		req.RawPath = "/" + httpapi.EscapeIllegal(strings.TrimPrefix(path, "/"))
	}
	return req
}
