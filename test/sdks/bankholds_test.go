package sdks

import (
	"encoding/json"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

// checkHolds is the part of TestNobodyPaysTwice in which a failed step must wait for its code, or for the operator.
func checkHolds(s *shop, b *bank) {
	checks := map[string]func(*shop, *bank){"settle": checkSettlement, "hurry": checkCancellation, "force": checkForcedRefund}
	if path.Base(s.t.Name()) == "go" {
		delete(checks, "hurry") // Its SDK has no races.
	}
	for name, check := range checks {
		s.t.Run(name, func(t *testing.T) { check(&shop{t: t, app: s.app}, b) })
	}
}

func (s *shop) mustRetry(id, request string) (done workflowapi.Retried) {
	s.t.Helper()
	response := s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Retry), request)
	require.Equal(s.t, http.StatusOK, response.Status, response.Body)
	require.NoError(s.t, json.Unmarshal([]byte(response.Body), &done))
	return done
}

func (s *shop) raiseEvent(id string) {
	response := s.Call(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/raiseEvent/event", `"yes"`)
	require.Equal(s.t, http.StatusAccepted, response.Status, response.Body)
}

// checkSettlement fails three steps. The code fails with the charge, then waits for the price, and never for the notification.
func checkSettlement(s *shop, b *bank) {
	const id = "settlement"
	repair := b.fail(id, []string{"/notify/x", "/price/x", "/charge/x"}, false)
	s.startPattern("settle", id)
	s.Await("the steps in the background fail", func() bool { return strings.Count(s.get(id, workflowapi.HistoryPart), `"taskFailed"`) == 2 })
	s.raiseEvent(id)
	want := workflowapi.Retried{Status: "RUNNING", Activities: []string{"charge"}, Held: []string{"notify", "price"}}
	s.awaitStatus(id, "FAILED", "STALLED")
	assert.Equal(s.t, want, s.mustRetry(id, "{}"), "a retry that is too early")
	s.awaitStatus(id, "FAILED", "STALLED")
	repair()
	assert.Equal(s.t, want, s.mustRetry(id, "{}"))
	s.awaitStatus(id, "COMPLETED")
	assert.Equal(s.t, map[string]int{"/charge/x": 1, "/price/x": 1}, b.statement(id))
}

// checkCancellation cancels an order between the failure of its charge and the retry.
func checkCancellation(s *shop, b *bank) {
	const id = "cancellation"
	repair := b.fail(id, []string{"/charge/x"}, false)
	s.startPattern("hurry", id)
	s.awaitStatus(id, "FAILED", "STALLED")
	s.raiseEvent(id)
	repair()
	assert.Equal(s.t, workflowapi.Retried{Status: "RUNNING", Held: []string{"charge"}}, s.mustRetry(id, "{}"))
	s.awaitStatus(id, "COMPLETED")
	assert.Equal(s.t, map[string]int{"/release/x": 1, "/notify/x": 1}, b.statement(id))
}

// checkForcedRefund fails the refund of a saga whose parent catches the error.
func checkForcedRefund(s *shop, b *bank) {
	const id, child = "forced", "forced-a"
	repair := b.fail(child, []string{"/ship/x", "/refund/x"}, false)
	s.startPattern("batch", id)
	s.awaitStatus(id, "COMPLETED")
	repair()
	assert.Contains(s.t, s.get(child, workflowapi.ExplainPart), "dapr workflow retry forced-a --force")
	assert.Equal(s.t, http.StatusConflict, s.Call(http.MethodPost, workflowapi.InstancePath(child, workflowapi.Retry), "{}").Status)
	assert.Equal(s.t, http.StatusConflict, s.Call(http.MethodPost, workflowapi.InstancePath(child, workflowapi.Retry), `{"force": true}`).Status)
	s.mustRetry(child, `{"alone": true}`)
	s.awaitStatus(child, "FAILED")
	assert.Equal(s.t, map[string]int{"/reserve/x": 1, "/charge/x": 1, "/recall/x": 1, "/refund/x": 1, "/release/x": 1}, b.statement(child))
	assert.NotContains(s.t, s.get(child, workflowapi.ExplainPart), "--force")
}
