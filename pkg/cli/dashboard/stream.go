package dashboard

import (
	"context"
	"encoding/json"
	"fmt"
	"html/template"
	"net/http"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// change is the data of an event, which live.js applies to a part.
type change struct {
	Part   string        `json:"part"`
	HTML   template.HTML `json:"html"`
	Append bool          `json:"append"`
}

// stream sends each part, and again whenever it has changed, until the browser leaves. Parts do not wait for
// each other.
func (s *Server) stream(ctx context.Context, w http.ResponseWriter, r *request, parts []part) {
	w.Header().Set("Content-Type", "text/event-stream")
	control := http.NewResponseController(w)
	_ = control.Flush() // a broken connection ends ctx
	var mu sync.Mutex
	send := func(c change) {
		mu.Lock()
		defer mu.Unlock()
		_ = control.SetWriteDeadline(time.Now().Add(idleTimeout)) // a failed write ends ctx
		fmt.Fprint(w, "data: ")
		e := json.NewEncoder(w)
		e.SetEscapeHTML(false)
		if e.Encode(c) == nil {
			fmt.Fprint(w, "\n")
			_ = control.Flush()
		}
	}
	var wg sync.WaitGroup
	for _, p := range parts {
		if p.follow != nil {
			wg.Go(func() { s.follow(ctx, r, p, send) })
		} else {
			wg.Go(func() { s.repeat(ctx, r, p, send) })
		}
	}
	wg.Wait()
	<-ctx.Done() // else the browser would connect again
}

func (s *Server) repeat(ctx context.Context, r *request, p part, send func(change)) {
	var last template.HTML
	for first := true; ; first = false {
		html := s.load(ctx, r, p)
		if ctx.Err() != nil {
			return
		}
		if first || html != last {
			send(change{Part: p.name, HTML: html})
		}
		last = html
		if !p.refreshes(r) || !backoff.Sleep(ctx, p.every) {
			return
		}
	}
}

func (s *Server) follow(ctx context.Context, r *request, p part, send func(change)) {
	for {
		begun := false
		appendData := func(data any) {
			send(change{Part: p.name, HTML: s.render(p.name, loaded{r, data}), Append: begun})
			begun = true
		}
		err := survive(func() error { return p.follow(ctx, r, appendData) })
		if err == nil || ctx.Err() != nil {
			return
		}
		send(change{Part: p.name, HTML: s.failure(r, err), Append: begun})
		if !backoff.Sleep(ctx, refreshEvery) {
			return
		}
	}
}
