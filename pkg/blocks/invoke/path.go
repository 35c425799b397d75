package invoke

import (
	"cmp"
	"fmt"
	"net/url"
	"strings"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/httpapi"
)

// A call has its method in two forms. Request.Path is normalized. Access rules and gRPC apps get it, and
// so do sidecars that know no other form. Request.RawPath is what the caller has sent, for HTTP apps.

// setPaths converts both forms of an outgoing call's method to their wire format.
func setPaths(req *app.Request) (err error) {
	if req.RawPath != "" {
		return useRawPath(req)
	}
	method := req.Path // of a gRPC caller
	if req.Path, err = normalize(method); err != nil {
		return err
	}
	req.RawPath = unlessPlain(resolveDots(escapeMethod(method)), req.Path)
	return nil
}

// receivePaths checks the method of a call from another sidecar. Afterwards Path is the normalized
// form of what the app gets, whatever the other sidecar has sent.
func (b *Block) receivePaths(req *app.Request) (err error) {
	switch {
	case req.RawPath == "":
		req.Path, err = normalize(req.Path)
	case b.hasHTTPApp():
		err = useRawPath(req)
	default:
		req.RawPath = ""
		req.Path, err = normalizeWithout(req.Path, "")
	}
	return err
}

func (b *Block) hasHTTPApp() bool { return b.o.App == nil || b.o.App.Protocol().IsHTTP() }

// useRawPath resolves the dot segments of RawPath, and derives Path from it.
func useRawPath(req *app.Request) error {
	escaped := resolveDots(httpapi.EscapeIllegal(req.RawPath))
	method, err := url.PathUnescape(escaped[1:])
	if err != nil {
		return fmt.Errorf("method %q: %w", req.RawPath, err)
	}
	if method, err = normalizeWithout(method, ""); err != nil {
		return err
	}
	req.Path = strings.TrimPrefix(method, "/")
	req.RawPath = unlessPlain(escaped, req.Path)
	return nil
}

// unlessPlain returns the escaped path, or "" if the normalized method is equivalent.
func unlessPlain(escaped, method string) string {
	if escaped[1:] == escapePath(strings.TrimPrefix(method, "/")) && !strings.ContainsAny(method, "?#") {
		return ""
	}
	return escaped
}

// sentPath returns the escaped path that an HTTP app gets.
func sentPath(req *app.Request) string {
	return cmp.Or(req.RawPath, escapePath("/"+strings.TrimPrefix(req.Path, "/")))
}

// escapeMethod returns the method of a gRPC caller as a path. Its escapes remain. If it has a percent
// sign that begins no escape, it is plain text.
func escapeMethod(method string) string {
	if _, err := url.PathUnescape(method); err != nil {
		return escapePath(method)
	}
	return httpapi.EscapeIllegal(method)
}

var escapedDots = strings.NewReplacer("%2e", ".", "%2E", ".")

// resolveDots removes the segments "." and "..", also escaped ones, from an escaped path (RFC 3986,
// 5.2.4). The result begins with exactly one slash: clients join "method/" and "/orders", and
// servers take what follows "//" for a host.
func resolveDots(escaped string) string {
	if strings.Contains(escaped, ".") || strings.Contains(escaped, "%2") {
		segments := strings.Split(escaped, "/")
		kept := make([]string, 0, len(segments))
		for i, segment := range segments {
			switch escapedDots.Replace(segment) {
			case "..":
				kept = kept[:max(len(kept)-1, 0)]
			case ".":
			default:
				kept = append(kept, segment)
				continue
			}
			if i == len(segments)-1 {
				kept = append(kept, "")
			}
		}
		escaped = strings.Join(kept, "/")
	}
	return "/" + strings.TrimLeft(escaped, "/")
}
