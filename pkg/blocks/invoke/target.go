package invoke

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

const (
	appIDHeader = "dapr-app-id"
	routePrefix = "/v1.0/invoke/"
)

// callee is the called app.
type callee struct{ appID, namespace string }

// self returns the app of this sidecar.
func (b *Block) self() callee { return callee{appID: b.o.AppID, namespace: b.o.Namespace} }

// parse parses "app" or "app.namespace".
func (b *Block) parse(target string) (callee, error) {
	id, namespace, has := strings.Cut(target, ".")
	switch {
	case !has:
		namespace = b.o.Namespace
	case strings.Contains(namespace, "."):
		return callee{}, fmt.Errorf("target %q has more than one dot: it is APP or APP.NAMESPACE", target)
	case namespace == "":
		return callee{}, fmt.Errorf("target %q has an empty namespace: it is APP or APP.NAMESPACE", target)
	}
	if id == "" {
		return callee{}, fmt.Errorf("target %q has an empty app id: it is APP or APP.NAMESPACE", target)
	}
	return callee{appID: id, namespace: namespace}, nil
}

func isURL(target string) bool {
	return strings.HasPrefix(target, "http://") || strings.HasPrefix(target, "https://")
}

// findTarget returns the target and the method of a request. The target is in the
// header dapr-app-id, in basic authentication or in the path. In the first two
// cases the method is the whole path.
func findTarget(r *http.Request) (target, method string, ok bool) {
	target, method = cutTarget(r)
	if ids := r.Header["Dapr-App-Id"]; len(ids) > 0 && ids[0] != "" {
		delete(r.Header, "Dapr-App-Id")
	}
	method, err := url.PathUnescape(method)
	if err != nil || target == "" {
		return "", "", false
	}
	return target, clean(method), true
}

// cutTarget returns the target, which is empty if there is none, and the method as it was sent.
func cutTarget(r *http.Request) (target, escaped string) {
	escaped = httpapi.SentPath(r.URL)
	if ids := r.Header["Dapr-App-Id"]; len(ids) > 0 && ids[0] != "" {
		return ids[0], escaped
	}
	if id := basicAuth(r.Header); id != "" {
		return id, escaped
	}
	start := strings.Index(escaped, "/invoke/")
	if start < 0 || singleSlashes(escaped[:start]+"/invoke/") != routePrefix {
		return "", ""
	}
	target, escaped, hasMethod := strings.Cut(strings.TrimLeft(escaped[start+len("/invoke/"):], "/"), "/method/")
	target, err := url.PathUnescape(strings.TrimRight(singleSlashes(target), "/"))
	if !hasMethod || err != nil {
		return "", ""
	}
	return restoreSlash(target), "/" + escaped
}

func singleSlashes(p string) string {
	for strings.Contains(p, "//") {
		p = strings.ReplaceAll(p, "//", "/")
	}
	return p
}

// clean returns a path without a leading slash, repeated slashes, "." and "..".
func clean(method string) string { return path.Clean("/" + method)[1:] }

// basicAuth returns the password of the user dapr-app-id: the app id.
func basicAuth(h http.Header) string {
	values := h["Authorization"]
	if len(values) == 0 {
		return ""
	}
	scheme, encoded, _ := strings.Cut(values[0], " ")
	if !strings.EqualFold(scheme, "Basic") {
		return ""
	}
	decoded, err := base64.StdEncoding.DecodeString(encoded)
	if err != nil {
		return ""
	}
	id, ok := strings.CutPrefix(string(decoded), appIDHeader+":")
	if !ok {
		return ""
	}
	return id
}

// restoreSlash corrects "http:/host", which remains of "http://host" when repeated
// slashes are removed from a path.
func restoreSlash(target string) string {
	for _, scheme := range []string{"http:/", "https:/"} {
		if rest, ok := strings.CutPrefix(target, scheme); ok && !strings.HasPrefix(rest, "/") {
			return scheme + "/" + rest
		}
	}
	return target
}

// normalize returns a method without repeated slashes and without the segments "."
// and "..". A leading slash remains, because gRPC apps may expect it.
func normalize(method string) (string, error) { return normalizeWithout(method, "#?") }

// normalizeWithout is normalize for a method that has neither control characters nor the forbidden ones.
func normalizeWithout(method, forbidden string) (string, error) {
	for _, c := range []byte(method) {
		if strings.IndexByte(forbidden, c) >= 0 || c < ' ' || c == 0x7f {
			return "", fmt.Errorf("method %q contains the character %q, which is not allowed in a path", method, c)
		}
	}
	result := clean(method)
	if strings.HasPrefix(method, "/") && result != "" {
		result = "/" + result
	}
	return result, nil
}
