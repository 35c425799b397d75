package dashboard

import (
	"html"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestAnInstanceLinksTheOtherRunsOfItsID(t *testing.T) {
	s := newTestServer(t, Options{})
	register(t, s, 1, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"instanceID": "a", "runtimeStatus": "FAILED", "lastFailedRun": "earlier", "runOf": "latest", "eventsOf": "origin"}`)
	})
	page := html.UnescapeString(call(s, "/workflow?app=app-00&id=a&_wait=1", nil).Body.String())
	for _, want := range []string{`id=earlier"`, `id=latest"`, `id=origin"`, "Deliver events"} {
		assert.Contains(t, page, want)
	}
}
