package dashboard

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/doctor/finding"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestAPanicEndsOnlyItsPart(t *testing.T) {
	const shown = "this is a bug in the dashboard: oops"
	s := newTestServer(t, Options{})
	register(t, s, 2, mockSidecar)
	s.source.Examine = func(context.Context) []finding.Finding { panic("oops") }
	require.Contains(t, call(s, "/?_wait=1", nil).Body.String(), shown, "a result that pages share")

	s.view(view{path: "group", template: "overview", parts: []part{{name: "overview-doctor", load: func(ctx context.Context, r *request) (any, error) {
		return r.chooseApp(ctx, func(context.Context, string) int { panic("oops") })
	}}}})
	require.Contains(t, call(s, "/group?_wait=1", nil).Body.String(), shown, "a goroutine of a part")

	s.view(view{path: "follow", template: "overview", parts: []part{
		{name: "overview-doctor", follow: func(context.Context, *request, func(any)) error { panic("oops") }},
	}})
	server := httptest.NewServer(s)
	defer server.Close()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL+"/follow?_part=overview-doctor", nil)
	require.NoError(t, err)
	r.AddCookie(&http.Cookie{Name: "dapr-dashboard-" + r.URL.Port(), Value: s.session})
	res, err := server.Client().Do(r)
	require.NoError(t, err)
	defer res.Body.Close()
	event, err := bufio.NewReader(res.Body).ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, event, shown, "a part that follows")
}

func TestASurveyRunsAgainAfterAPanic(t *testing.T) {
	var s shared[int]
	poll := func(find func(context.Context) int) (value int, err error) {
		err = survive(func() error {
			value, _ = s.latest(t.Context(), time.Nanosecond, find)
			return nil
		})
		return value, err
	}
	eventually.True(t, func() bool {
		_, err := poll(func(context.Context) int { panic("oops") })
		return err != nil
	}, "the panic is shown")
	eventually.True(t, func() bool {
		value, _ := poll(func(context.Context) int { return 1 })
		return value == 1
	}, "the next survey replaces it")
}
