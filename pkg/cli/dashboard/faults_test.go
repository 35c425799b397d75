package dashboard

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestTheListReadsAFailureOnceAndAdmitsWhatItCannotRead(t *testing.T) {
	s, sidecar := newTestServer(t, Options{}), new(listingSidecar)
	var reads atomic.Int32
	register(t, s, 1, func(w http.ResponseWriter, r *http.Request) {
		switch strings.TrimPrefix(r.URL.Path, workflowapi.Path) {
		case "":
			sidecar.serve(w, r)
		case "/typo/history":
			reads.Add(1)
			io.WriteString(w, `{"events":[{"executionCompleted":{"failureDetails":{"errorType":"KeyError","errorMessage":"totl"}}}]}`)
		default:
			http.Error(w, "no", http.StatusForbidden)
		}
	})
	sidecar.instances = []workflowapi.Instance{
		{ID: "typo", Status: "FAILED", Failure: "totl"},
		{ID: "old", Status: "FAILED", Failure: "old: Activity task #1 failed: no postgres://me:swordfish@db", RerunAs: "again"},
		{ID: "again", Status: "RUNNING"},
	}
	list := func() string { return call(s, "/workflows?app=app-00&_wait=1", nil).Body.String() }
	assert.Eventually(t, func() bool { return strings.Contains(list(), ">KeyError: totl<") }, time.Minute, time.Millisecond)
	before := reads.Load()
	page := list()
	assert.Equal(t, before, reads.Load())
	assert.Contains(t, page, ">no postgres://")
	assert.NotContains(t, page, "swordfish")
	text := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page, "")
	for _, want := range []string{"Not yet checked for waits and retries: 1 running instance", "Failed 1 + 1 rerun", "Rerun as again"} {
		assert.Contains(t, text, want)
	}
}
