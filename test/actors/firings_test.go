package actors

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

func TestAReminderThatWasDeletedOrReplacedIsNotDelivered(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	app := &cartApp{config: cartTypes, handle: func(_ http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/wait") {
			select {
			case <-release:
			case <-t.Context().Done():
			}
		}
	}}
	m := rig.NewMachine(t)
	replicas := []*rig.Sidecar{hostCarts(m, app, rig.Given{}), hostCarts(m, app, rig.Given{})} // either may get a firing
	s := replicas[0]
	waiting := func(pending string) {
		s.Await("the mailbox has "+pending, func() bool {
			return strings.Contains(s.Call("GET", "/v1.0-alpha1/actors", "").Body+replicas[1].Call("GET", "/v1.0-alpha1/actors", "").Body, `"pending":`+pending)
		})
	}
	done := callCartLater(s, "wait", "")
	app.await(t, 1, "PUT /actors/Cart/a/method/wait")
	for _, name := range []string{"deleted", "moved", "again", "kept"} {
		s.Call("POST", carts+"a/reminders/"+name, `{}`).Is(t, 204, "")
	}
	waiting("5")
	replicas[1].Call("DELETE", carts+"a/reminders/deleted", "").Is(t, 204, "")
	s.Call("POST", carts+"a/reminders/moved", `{"dueTime":"1h"}`).Is(t, 204, "")
	s.Call("POST", carts+"a/reminders/again", `{}`).Is(t, 204, "")
	waiting("6")
	close(release)
	rig.Next(t, done).Is(t, 200, "")
	s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
	for name, want := range map[string]int{"deleted": 0, "moved": 0, "again": 1, "kept": 1} {
		require.Equal(t, want, app.count("PUT /actors/Cart/a/method/remind/"+name), name)
	}
	require.Equal(t, http.StatusOK, s.Call("GET", carts+"a/reminders/moved", "").Status)
}

func TestAJobThatWasDeletedOrReplacedIsNotDelivered(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	app, calls := jobApp(func(*http.Request) int {
		select {
		case <-release:
		case <-t.Context().Done():
		}
		return http.StatusOK
	})
	s := rig.NewMachine(t).Start("shop", rig.Given{AppPort: rig.ServeApp(t, app), Args: []string{"--app-max-concurrency", "1", "--log-level", "debug"}})
	scheduleJob(s, "first", `{"dueTime":"0s"}`)
	rig.Next(t, calls)
	for _, name := range []string{"deleted", "replaced", "kept"} {
		scheduleJob(s, name, `{"dueTime":"0s","data":"old"}`)
	}
	s.Await("the firings wait", func() bool { return strings.Count(s.Log(), "a firing of a job has arrived") == 4 })
	s.Call("DELETE", "/v1.0/jobs/deleted", "").Is(t, 204, "")
	scheduleJob(s, "replaced", `{"dueTime":"0s","data":"new","overwrite":true}`)
	close(release)
	waitNoJobs(s)
	s.Stop() // it waits for the firings that it has
	var got []string
	for len(calls) > 0 {
		call := <-calls
		got = append(got, call.name+" "+call.body)
	}
	require.ElementsMatch(t, []string{`replaced "new"`, `kept "old"`}, got)
}

func TestKeysNumbersAndMissedFirings(t *testing.T) {
	t.Parallel()
	app, jobs := &cartApp{config: cartTypes}, make(chan string, 1)
	s := hostCarts(rig.NewMachine(t), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/job/") {
			body, _ := io.ReadAll(r.Body)
			jobs <- r.URL.Path + " " + string(body)
		}
		app.ServeHTTP(w, r)
	}), rig.Given{})
	const numbers, name = `{"id":12345678901234567890,"price":1.0}`, "a b+%2F:ü"

	t.Run("state", func(t *testing.T) {
		s.Call("POST", carts+"a/method/add", "").Is(t, 200, "")
		save := func(key string) rig.Answer {
			return s.Call("POST", carts+"a/state", `[{"operation":"upsert","request":{"key":"`+key+`","value":`+numbers+`}}]`)
		}
		for key, path := range map[string]string{"a/b": "a/b", "a//b": "a//b", "/a?#": "%2Fa%3F%23", "..": "%2E%2E", name: url.PathEscape(name)} {
			save(key).Is(t, 204, "")
			s.Call("GET", carts+"a/state/"+path, "").Is(t, 200, numbers)
		}
		save(`a\ud800`).IsError(t, 400, "ERR_MALFORMED_REQUEST", "valid UTF-8")
	})

	t.Run("job", func(t *testing.T) {
		s.Call("POST", "/v1.0/jobs/"+url.PathEscape(name), `{"dueTime":"0s","schedule":"@every 1h","data": `+numbers+`}`).Is(t, 204, "")
		require.Equal(t, "/job/"+name+" "+numbers, rig.Next(t, jobs))
		require.Contains(t, s.Call("GET", "/v1.0/jobs/"+url.PathEscape(name), "").Body, `"value":`+numbers)
	})

	// Ten firings are overdue. One that collapses them fires once, and the other has none left after its ten.
	t.Run("reminders", func(t *testing.T) {
		past := time.Now().Add(-9*time.Hour - 30*time.Minute).Format(time.RFC3339)
		times := `{"dueTime":"` + past + `","period":"R10/PT1H"`
		s.Call("POST", carts+"b/reminders/"+url.PathEscape(name), times+`,"data":`+numbers+`,"collapseMissed":true}`).Is(t, 204, "")
		_, err := s.RegisterActorReminder(metadata.AppendToOutgoingContext(t.Context(), "dapr-collapse-missed", "true"),
			&runtimev1.RegisterActorReminderRequest{ActorType: "Cart", ActorId: "c", Name: "r", DueTime: past, Period: "R10/PT1H"})
		require.NoError(t, err)
		s.Call("POST", carts+"d/reminders/r", times+`}`).Is(t, 204, "")
		app.await(t, 10, "PUT /actors/Cart/d/")
		app.await(t, 1, "PUT /actors/Cart/b/method/remind/a%20b+%252F:%C3%BC "+`{"data":`+numbers)
		app.await(t, 1, "PUT /actors/Cart/c/")
		require.Equal(t, []int{1, 1}, []int{app.count("PUT /actors/Cart/b/"), app.count("PUT /actors/Cart/c/")})

		require.Contains(t, s.Call("GET", carts+"b/reminders/"+url.PathEscape(name), "").Body, numbers+`,"collapseMissed":true}`)
		var header metadata.MD
		_, err = s.GetActorReminder(t.Context(), &runtimev1.GetActorReminderRequest{ActorType: "Cart", ActorId: "c", Name: "r"}, grpc.Header(&header))
		require.NoError(t, err)
		require.Equal(t, []string{"true"}, header.Get("dapr-collapse-missed"))
	})
}
