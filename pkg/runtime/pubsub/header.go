package pubsub

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	contrib "github.com/dapr/components-contrib/pubsub"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/tracing"
)

const (
	// pubsubNameKey is the metadata of a delivery that names its component.
	pubsubNameKey = "pubsubName"
	// metadataPrefix begins the name of a header that has metadata of the message.
	metadataPrefix = "metadata."
	// maxMetadataHeaders is the size, in bytes, up to which the headers with a message's metadata are repeated
	// without the prefix. Many servers refuse more than 8 KiB of headers, and would never get the event.
	maxMetadataHeaders = 7 << 10
	// headerOverhead is what HTTP/2 counts for each header, beside its name and value.
	headerOverhead = 32
)

// batchHeader returns the part of an event's header that is also right for a batch that begins with it.
func (e *cloudEvent) batchHeader(s *subscription) http.Header {
	h := make(http.Header, 2*len(e.message.Metadata)+5)
	app.SetHeader(h, "Pubsubname", s.PubsubName)
	app.SetHeader(h, traceParent, cmp.Or(e.trace.Parent, noTrace))
	app.SetHeader(h, traceState, e.trace.State)
	return h
}

// header returns the header of a call for the event. It has the metadata of the message twice: the SDK for
// Go reads it with the prefix, and the others without.
func (e *cloudEvent) header(s *subscription) http.Header {
	h := e.batchHeader(s)
	all := e.message.Metadata
	app.SetHeader(h, baggage, e.baggage)
	if len(all) == 0 {
		return h
	}
	size := func(name string) int { return len(name) + len(all[name]) + headerOverhead }
	room := maxMetadataHeaders
	for name, value := range all {
		app.SetHeader(h, metadataPrefix+name, value)
		room -= len(metadataPrefix) + size(name)
	}
	// Small entries come first, so that as many as possible fit.
	names := slices.AppendSeq(make([]string, 0, 8), maps.Keys(all))
	slices.SortFunc(names, func(a, b string) int { return cmp.Or(size(a)-size(b), strings.Compare(a, b)) })
	for _, name := range names {
		if reserved(name) || h.Get(name) != "" {
			continue
		}
		room -= size(name)
		if room < 0 {
			break
		}
		app.SetHeader(h, name, all[name])
	}
	if s.raw && h.Get(contrib.TraceIDField) == "" {
		app.SetHeader(h, contrib.TraceIDField, all[traceParent])
	}
	return h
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
	case "", "connection", "content-encoding", "content-length", "content-type", "destination-app-id", "expect", "forwarded", "host",
		"http2-settings", "keep-alive", "proxy", "pubsubname", "te", "trailer", "transfer-encoding", "upgrade", "user-agent",
		traceParent, traceState, baggage:
		return true
	}
	prefixes := []string{"dapr-", "x-dapr", "grpc-", "proxy-", "x-forwarded-"}
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// withHeader returns the context for a call of a gRPC app. Unlike in a service invocation, names such as "date" stay
// as they are.
func withHeader(ctx context.Context, h http.Header) context.Context {
	md := make(metadata.MD, len(h)+2)
	for name, values := range h {
		if key := strings.ToLower(name); strings.HasSuffix(key, "-bin") {
			maps.Copy(md, app.ToMetadata(http.Header{name: values}))
		} else {
			md[key] = values
		}
	}
	tracing.FromHeader(h).AddBinary(md)
	return metadata.NewOutgoingContext(ctx, md)
}
