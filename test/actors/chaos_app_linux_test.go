package actors

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// chaosApp hosts counters. As the SDKs do, it keeps the state of an active actor in memory, so a second writer
// makes it overwrite newer values.
type chaosApp struct {
	host    string
	sidecar string // the URL of its API
	client  *http.Client
	history *chaosHistory
	active  sync.Map // of *chaosCounter
	// While stalled is set, turns wait between their read and their write.
	stalled atomic.Bool
}

type chaosCounter struct {
	mu    sync.Mutex
	value *chaosValue // nil if it is not known
}

func (a *chaosApp) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"entities":["Counter"]}`) })
	mux.HandleFunc("DELETE /actors/Counter/{id}", func(_ http.ResponseWriter, r *http.Request) { a.active.Delete(r.PathValue("id")) })
	turn := func(w http.ResponseWriter, r *http.Request) {
		count, err := a.increment(r.Context(), r.PathValue("id"), r.PathValue("cause"))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		fmt.Fprint(w, count)
	}
	mux.HandleFunc("PUT /actors/Counter/{id}/method/{cause}", turn)
	mux.HandleFunc("PUT /actors/Counter/{id}/method/remind/{cause}", turn)
	return mux
}

func (a *chaosApp) increment(ctx context.Context, id, cause string) (int, error) {
	found, _ := a.active.LoadOrStore(id, new(chaosCounter))
	c := found.(*chaosCounter)
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx) // a turn that has begun goes on when its caller gives up
	state := a.sidecar + "/v1.0/actors/Counter/" + id + "/state"
	if c.value == nil {
		var v chaosValue
		if err := chaosCall(ctx, a.client, http.MethodGet, state+"/value", "", &v); err != nil {
			return 0, err
		}
		c.value = &v
	}
	for a.stalled.Load() {
		time.Sleep(5 * time.Millisecond)
	}
	v := a.history.attempt(chaosWrite{actor: id, host: a.host, cause: cause, read: *c.value})
	c.value = nil
	body := fmt.Sprintf(`[{"operation":"upsert","request":{"key":"value","value":{"count":%d,"write":%d}}}]`, v.Count, v.Write)
	if err := chaosCall(ctx, a.client, http.MethodPost, state, body, nil); err != nil {
		return 0, err
	}
	a.history.accept(v)
	c.value = &v
	return v.Count, nil
}

// chaosCall decodes the answer into result, unless it is empty.
func chaosCall(ctx context.Context, client *http.Client, method, url, body string, result any) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(res.Body)
	switch {
	case err != nil:
		return err
	case res.StatusCode >= 300:
		return fmt.Errorf("%s: %s", res.Status, text)
	case len(text) == 0:
		return nil
	}
	return json.Unmarshal(text, result)
}
