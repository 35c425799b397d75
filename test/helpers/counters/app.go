package counters

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// App hosts counters. As the SDKs do, it keeps the state of an active actor in memory, so a second writer
// makes it overwrite newer values.
type App struct {
	Host    string
	Sidecar string // the URL of its API
	Client  *http.Client
	History *History
	active  sync.Map // of *counter
	// While Stalled is set, turns wait between their read and their write.
	Stalled atomic.Bool
}

type counter struct {
	mu    sync.Mutex
	value *Value // nil if it is not known
}

// Handler returns the routes that the sidecar calls. The caller may add more.
func (a *App) Handler() *http.ServeMux {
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

func (a *App) increment(ctx context.Context, id, cause string) (int, error) {
	found, _ := a.active.LoadOrStore(id, new(counter))
	c := found.(*counter)
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return 0, ctx.Err()
	}
	ctx = context.WithoutCancel(ctx) // a turn that has begun goes on when its caller gives up
	state := a.Sidecar + "/v1.0/actors/Counter/" + id + "/state"
	if c.value == nil {
		var v Value
		if err := Call(ctx, a.Client, http.MethodGet, state+"/value", "", &v); err != nil {
			return 0, err
		}
		c.value = &v
	}
	for a.Stalled.Load() {
		time.Sleep(5 * time.Millisecond)
	}
	v := a.History.attempt(Write{Actor: id, Host: a.Host, Cause: cause, Read: *c.value})
	c.value = nil
	body := fmt.Sprintf(`[{"operation":"upsert","request":{"key":"value","value":{"count":%d,"write":%d}}}]`, v.Count, v.Write)
	if err := Call(ctx, a.Client, http.MethodPost, state, body, nil); err != nil {
		return 0, err
	}
	a.History.accept(v)
	c.value = &v
	return v.Count, nil
}

// Call sends a request, and decodes the response into result unless it is empty. A status from 300 is an error.
func Call(ctx context.Context, client *http.Client, method, url, body string, result any) error {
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

// Verify compares the history with the values that a sidecar reads from the store, without the actors. It also fails
// while writes go on, so the caller repeats it until the last reminder has fired.
func (h *History) Verify(ctx context.Context, client *http.Client, sidecar string, actors []string) error {
	before, promises := h.Snapshot()
	last := make(map[string]Value)
	for _, actor := range actors {
		var response struct{ State []struct{ Value Value } }
		if err := Call(ctx, client, http.MethodGet, sidecar+"/v1.0-alpha1/actors/Counter/"+actor+"/state?key=value", "", &response); err != nil {
			return err
		}
		for _, entry := range response.State {
			last[actor] = entry.Value
		}
	}
	// A write that is accepted after the values were read would look lost.
	writes, _ := h.Snapshot()
	if !slices.Equal(before, writes) {
		return errors.New("the writes do not end")
	}
	if problems := Check(writes, promises, last); len(problems) > 0 {
		return fmt.Errorf("guarantees are broken: %q", problems)
	}
	return nil
}
