package httpapi

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource/defaults"
	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
)

// pacedKey is the context key for the name of the requests whose large bodies wait for memory in one line.
type pacedKey struct{}

// paced returns the context for a request whose body may wait for memory. A call of an actor must not wait, because its
// caller may be another turn that holds the memory. Over HTTP/2, a waiting body would stop all others of its connection.
func (a *api) paced(r *http.Request, route *Route) context.Context {
	isSmall := r.ContentLength >= 0 && r.ContentLength < memory.LargeBody
	if isSmall || r.ProtoMajor > 1 || route.ForwardsQuery {
		return r.Context()
	}
	segments := strings.Split(r.URL.Path+"///", "/") // as in /v1.0/state/NAME
	return context.WithValue(r.Context(), pacedKey{}, a.o.Load.KindOf(route.Name, segments[3]))
}

// readInto reads the body into an empty buffer, and counts it for the sidecar's memory.
func readInto(buf *bytes.Buffer, r *http.Request) error {
	if r.Body == nil {
		return nil
	}
	if n := r.ContentLength; n > 0 { // a header alone allocates little
		buf.Grow(int(min(n, memory.LargeBody)) + bytes.MinRead) // room for the read that returns io.EOF
	}
	more, err := readPart(buf, r)
	if !more {
		return err
	}
	if kind, waits := r.Context().Value(pacedKey{}).(string); waits {
		err = readWhenRoom(buf, r, kind)
	} else {
		err = readWhileRoom(buf, r)
	}
	if admission.IsBusy(err) {
		*buf = bytes.Buffer{}
		_, _ = io.CopyN(io.Discard, r.Body, maxDiscarded) // many clients see the refusal only after they have sent everything
	}
	return err
}

// readPart reads up to memory.LargeBody bytes, and reports whether more may follow.
func readPart(buf *bytes.Buffer, r *http.Request) (more bool, err error) {
	n, err := buf.ReadFrom(io.LimitReader(r.Body, memory.LargeBody))
	admission.AddBody(r.Context(), int(n))
	return err == nil && n == memory.LargeBody, err
}

// readWhenRoom leaves the rest of the body in the connection until there is memory for it.
func readWhenRoom(buf *bytes.Buffer, r *http.Request, kind string) (err error) {
	expected := r.ContentLength
	if expected < 0 {
		expected = defaults.MaxBodySize
	}
	refusal := admission.Receive(r.Context(), memory.Requests, kind, expected, func() int64 {
		buf.Grow(int(min(max(r.ContentLength, 0), defaults.MaxBodySize)))
		_, err = buf.ReadFrom(r.Body)
		return int64(buf.Len())
	})
	if refusal != nil {
		return refusal
	}
	return err
}

// readWhileRoom counts the rest of the body as it arrives, and refuses it if the memory is full.
func readWhileRoom(buf *bytes.Buffer, r *http.Request) error {
	for {
		release, err := admission.Hold(r.Context(), "the rest of their bodies", "send fewer large requests at once, or raise the memory limit")
		if err != nil {
			return err
		}
		more, err := readPart(buf, r)
		release()
		if !more {
			return err
		}
	}
}
