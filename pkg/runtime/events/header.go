package events

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// This file puts the metadata of an event into headers: those of a call of the app, and that of a broker's
// message. Metadata can have any names and values, and headers cannot.

const (
	// MetadataPrefix begins the name of a header that has metadata of an event.
	MetadataPrefix = "metadata."
	// encodedHeader has the entries that no header of their own can carry, encoded like a URL's query. It has the
	// prefix, because the SDK for Go hides other headers.
	encodedHeader = MetadataPrefix + "dapr-encoded"
	// maxHeaders is the size, in bytes, up to which metadata is repeated without the prefix, or encoded. Many servers
	// refuse more than 8 KiB of headers, and would never get the event.
	maxHeaders = 7 << 10
	// maxCount is the number of headers up to which metadata is repeated. Kestrel, Tomcat and Python's server refuse more
	// than 100, and the call gets further ones.
	maxCount = 90
	// headerOverhead is what HTTP/2 counts for each header, beside its name and value.
	headerOverhead = 32
)

// OmittedMetadata is the warning for the names that AddPrefixed and CompleteMetadata return.
const OmittedMetadata = "an event reaches the app without some of its metadata, which is too large for headers: put large values into the event's data"

// AddPrefixed adds metadata to the header of a call, with MetadataPrefix and also without: the SDK for Go reads the first form, and
// the others the second. It replaces no header. It returns the names of the entries for which there is no room.
func AddPrefixed(h http.Header, metadata map[string]string, protocol app.Protocol) (omitted []string) {
	w := writer{header: h, prefix: MetadataPrefix, isHTTP: protocol.IsHTTP(), room: maxHeaders}
	return w.write(metadata)
}

// CompleteMetadata is AddPrefixed for the header of an HTTP call that has entries under their own names. It adds the missing ones.
func CompleteMetadata(h http.Header, metadata map[string]string) (omitted []string) {
	h.Del(encodedHeader)
	w := writer{header: h, isHTTP: true, room: maxHeaders}
	for name := range h {
		w.room -= size(name, h.Get(name))
	}
	return w.write(metadata)
}

type writer struct {
	header http.Header
	prefix string
	isHTTP bool
	// room is what is left of maxHeaders. It can be negative.
	room int
}

func (w *writer) write(metadata map[string]string) (omitted []string) {
	// Small entries come first, so that as many as possible fit.
	names := slices.SortedFunc(maps.Keys(metadata), func(a, b string) int {
		return cmp.Or(size(a, metadata[a])-size(b, metadata[b]), strings.Compare(a, b))
	})
	for _, name := range names {
		value := metadata[name]
		if isPrintableASCII(value) && w.isFree(w.prefix+name) {
			w.set(w.prefix+name, value)
		}
	}
	for _, name := range names {
		value := metadata[name]
		if w.isHTTP && isLine(value) {
			w.setIfPossible(w.prefix+name, value)
		}
		if w.holds(name, value) {
			w.setIfPossible(name, value)
		}
	}
	var encoded []string
	w.room -= size(encodedHeader, "")
	for _, name := range names {
		value := metadata[name]
		if w.holds(name, value) && value == strings.TrimSpace(value) { // servers trim a header
			continue
		}
		pair := url.QueryEscape(name) + "=" + url.QueryEscape(value)
		if len(pair) >= w.room {
			omitted = append(omitted, name)
			continue
		}
		w.room -= len(pair) + 1
		encoded = append(encoded, pair)
	}
	if encoded != nil {
		w.header.Set(encodedHeader, strings.Join(encoded, "&"))
	}
	return omitted
}

// holds reports whether the entry is in its header.
func (w *writer) holds(name, value string) bool {
	return slices.Contains(w.header.Values(w.prefix+name), value)
}

// isFree reports whether metadata may set the header.
func (w *writer) isFree(header string) bool {
	return isName(header) && !reserved(header) && w.header.Values(header) == nil
}

func (w *writer) setIfPossible(header, value string) {
	if size(header, value) <= w.room && len(w.header) < maxCount && w.isFree(header) {
		w.set(header, value)
	}
}

func (w *writer) set(header, value string) {
	w.header.Set(header, value)
	w.room -= size(header, value)
}

func size(header, value string) int { return len(header) + len(value) + headerOverhead }

// isName reports whether both HTTP and gRPC allow the name of a header.
func isName(header string) bool {
	const allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."
	return header != "" && strings.Trim(header, allowed) == ""
}

// isPrintableASCII reports whether gRPC can send the value of a header.
func isPrintableASCII(value string) bool {
	return !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' || r > '~' })
}

// isLine reports whether HTTP can send the value of a header. Some servers refuse invalid UTF-8.
func isLine(value string) bool {
	return utf8.ValidString(value) && !strings.ContainsFunc(value, unicode.IsControl)
}

// reserved reports whether a publisher must not choose the header, because the app or its server takes it for
// a statement of the sidecar or of the protocol.
func reserved(name string) bool {
	// Servers that follow CGI treat these characters like a dash.
	name = strings.Map(func(r rune) rune {
		if r == '_' || r == '.' {
			return '-'
		}
		return r
	}, strings.ToLower(name))
	switch name {
	case "connection", "content-encoding", "content-length", "content-type", "destination-app-id", "expect", "forwarded", "host",
		"http2-settings", "keep-alive", "proxy", "pubsubname", "te", "trailer", "transfer-encoding", "upgrade", "user-agent",
		"traceparent", "tracestate", "baggage", "metadata-dapr-encoded":
		return true
	}
	prefixes := []string{"dapr-", "x-dapr", "grpc-", "proxy-", "x-forwarded-"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
