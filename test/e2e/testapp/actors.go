package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
)

// hostCounters makes serve host the actor type Counter. Its method "add" adds the body to the key "count", "echo"
// returns the body, and every other method fails. It prints reminders, jobs and deactivations.
func hostCounters() {
	read := func(body io.Reader) string {
		text, err := io.ReadAll(body)
		check(err)
		return string(text)
	}
	http.HandleFunc("GET /dapr/config", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"entities":["Counter"]}`) })
	http.HandleFunc("PUT /actors/Counter/{id}/method/add", func(w http.ResponseWriter, r *http.Request) {
		state := strings.TrimSuffix("/v1.0"+r.URL.EscapedPath(), "method/add") + "state"
		res, err := http.Get(sidecar(state + "/count"))
		check(err)
		defer res.Body.Close()
		count := number("0"+read(res.Body)) + number(read(r.Body))
		status(http.MethodPost, state, fmt.Sprintf(`[{"operation":"upsert","request":{"key":"count","value":%d}}]`, count))
		fmt.Fprint(w, count)
	})
	http.HandleFunc("PUT /actors/Counter/{id}/method/echo", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, read(r.Body)) })
	http.HandleFunc("PUT /actors/Counter/{id}/method/{other}", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "counters only add", http.StatusConflict)
	})
	for _, pattern := range []string{"PUT /actors/Counter/{id}/method/remind/{name}", "POST /job/{name}", "DELETE /actors/Counter/{id}"} {
		http.HandleFunc(pattern, func(_ http.ResponseWriter, r *http.Request) { fmt.Println(r.Method, r.URL.Path, read(r.Body)) })
	}
}
