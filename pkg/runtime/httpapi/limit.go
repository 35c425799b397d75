package httpapi

import (
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// The rest of a body that is too large is discarded up to maxDiscarded bytes, for discardTimeout.
const (
	maxDiscarded   = 256 << 20
	discardTimeout = 2 * time.Second
)

// limitBody makes reads fail after limit bytes. It returns nil for a body with a Content-Length
// within the limit, which needs no check, because net/http reads no further.
func limitBody(r *http.Request, limit int64) *limitedBody {
	if limit <= 0 || r.ContentLength >= 0 && r.ContentLength <= limit {
		return nil
	}
	b := &limitedBody{ReadCloser: r.Body, limit: limit, left: limit, sendsEagerly: r.Header.Get("Expect") == ""}
	if r.ContentLength > limit {
		b.left = -1
	}
	r.Body = b
	return b
}

type limitedBody struct {
	io.ReadCloser
	limit        int64
	left         int64 // negative once the limit is exceeded
	sendsEagerly bool  // the client sends the body without waiting for "100 Continue"
	refused      atomic.Bool
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.left < 0 {
		return 0, b.refuse()
	}
	// Reading one byte more than allowed shows whether the body is too large.
	if int64(len(p)) > b.left+1 {
		p = p[:b.left+1]
	}
	n, err := b.ReadCloser.Read(p)
	if int64(n) > b.left {
		n, b.left = int(b.left), -1
		return n, b.refuse()
	}
	b.left -= int64(n)
	return n, err
}

// refuse returns the error for a body over the limit. Its message begins like Dapr's, which clients
// recognize.
func (b *limitedBody) refuse() error {
	b.refused.Store(true)
	return diagnostics.Refusal(fmt.Errorf("stream too large: the limit for a body is %s; raise it with --max-body-size", quantity.Exact(b.limit)))
}

// discardRest reads what is left of a refused body. Many clients read the response only after they
// have sent everything, and would see nothing but a reset connection.
func (b *limitedBody) discardRest(w http.ResponseWriter) {
	if b == nil || !b.refused.Load() || !b.sendsEagerly {
		return
	}
	if http.NewResponseController(w).SetReadDeadline(time.Now().Add(discardTimeout)) == nil {
		_, _ = io.CopyN(io.Discard, b.ReadCloser, maxDiscarded) // net/http closes the connection if more is left
	}
}
