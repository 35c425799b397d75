package dashboard

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
)

func TestOnlyTheJobsOfUsersCanBeDeleted(t *testing.T) {
	s := newTestServer(t, Options{})
	s.source.Namespace = "default"
	r := s.newRequest(httptest.NewRequest(http.MethodGet, "/jobs", nil))
	for name, allowed := range map[string]bool{
		"app/shop/recover-1":                                   true,
		"actor/Cart/1/timer-1":                                 true,
		"event/shop/pubsub/orders/key":                         true,
		"workflow/shop/o1/timer-1":                             false,
		"actor/dapr.internal.default.shop.sweeper/1/recover-1": false,
	} {
		var j schedules.Job
		j.Namespace, j.Name = "default", name
		page := string(s.render("jobs-list", loaded{r, jobList{Jobs: []job{newJob(j)}}}))
		assert.Equal(t, allowed, strings.Contains(page, "job-delete"), name)
		assert.Equal(t, allowed, strings.Contains(call(s, "/"+link("job-delete", "name", name), url.Values{}).Body.String(), "Confirm"), name)
	}
}

func TestADueTimeIsRounded(t *testing.T) {
	assert.Equal(t, "in 2 h", ago(time.Second-2*time.Hour))
	assert.Equal(t, "in 2 min", ago(time.Second-2*time.Minute))
}
