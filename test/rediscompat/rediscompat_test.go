// Package rediscompat_test compares the embedded Redis with a Redis server, through a sidecar's drivers.
package rediscompat_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

var (
	seed  = flag.Uint64("seed", 1, "seed of the random operations")
	steps = flag.Int("steps", 200, "number of random operations")
)

// The sidecar has each component twice. Its name ends with the side.
const genuine, embedded = "redis", "embedded"

var sides = []string{genuine, embedded}

// world has the local service, a Redis server, a sidecar that uses both, and its app.
type world struct {
	t         *testing.T
	random    *rand.Rand
	machine   *rig.Machine
	sidecar   *rig.Sidecar
	given     rig.Given
	port      string                   // of the embedded Redis
	redis     map[string]*redis.Client // by side, for the database of the configuration
	published int

	mu sync.Mutex
	// attempts counts the deliveries of each event, by side and number.
	attempts map[string]int
	// configured has the last value that the app was told, by side and key.
	configured map[string]string
}

func TestModel(t *testing.T) {
	w := newWorld(t)
	operations := []func(){w.save, w.save, w.save, w.get, w.get, w.remove, w.transact, w.lock, w.unlock, w.publish, w.publish, w.configure}
	for step := range *steps {
		operations[w.random.IntN(len(operations))]()
		if step%40 == 39 {
			w.restart()
			w.compareState()
		}
	}
	eventually.True(t, w.allEventsProcessed, "the app has processed all events")

	// Time passes while the embedded Redis is down.
	w.both("POST", "/v1.0/state/state-?", `[{"key": "short", "value": 1, "metadata": {"ttlInSeconds": "1"}}]`)
	w.both("POST", "/v1.0-alpha1/lock/lock-?", `{"resourceId": "short", "lockOwner": "a", "expiryInSeconds": 1}`)
	w.restart()
	eventually.True(t, func() bool {
		status, _ := w.call(embedded, "GET", "/v1.0/state/state-?/short", "")
		return status == http.StatusNoContent
	}, "the value expires")
	eventually.True(t, func() bool {
		_, lock := w.call(embedded, "POST", "/v1.0-alpha1/lock/lock-?", `{"resourceId": "short", "lockOwner": "b", "expiryInSeconds": 100}`)
		return strings.Contains(lock, `"success":true`)
	}, "the lock expires")
}

func newWorld(t *testing.T) *world {
	t.Helper()
	w := &world{
		t: t, random: rand.New(rand.NewPCG(*seed, 0)), port: servers.FreePort(t),
		redis: make(map[string]*redis.Client), attempts: make(map[string]int), configured: make(map[string]string),
	}
	t.Logf("seed %d", *seed)
	w.given.AppPort = rig.ServeApp(t, http.HandlerFunc(w.serveApp))
	var components strings.Builder
	// A call that times out on one side would make the sides differ.
	components.WriteString("apiVersion: dapr.io/v1alpha1\nkind: Resiliency\nmetadata: {name: patient}\n" +
		"spec: {policies: {timeouts: {DefaultComponentOutboundTimeoutPolicy: 1m}}}\n")
	for side, address := range map[string]string{genuine: servers.Redis(t), embedded: "127.0.0.1:" + w.port} {
		w.redis[side] = redis.NewClient(&redis.Options{Addr: address, DB: 1, ReadTimeout: time.Minute})
		t.Cleanup(func() { _ = w.redis[side].Close() })
		for block, settings := range map[string]string{
			"state": "", "lock": "", "configuration": `{name: redisDB, value: "1"}`,
			"pubsub": "{name: processingTimeout, value: 2s}, {name: redeliverInterval, value: 200ms}",
		} {
			fmt.Fprintf(&components, "---\napiVersion: dapr.io/v1alpha1\nkind: Component\nmetadata: {name: %s-%s}\n"+
				"spec: {type: %[1]s.redis, version: v1, metadata: [{name: redisHost, value: %[3]q}, %s]}\n", block, side, address, settings)
		}
	}
	w.given.Resources = components.String()
	w.machine = rig.NewMachine(t)
	w.startEmbedded()
	w.startSidecar()
	return w
}

func (w *world) startEmbedded() {
	s, err := localservice.Read(w.machine.Folder)
	require.NoError(w.t, err)
	var server localservice.Server
	_, err = s.Use(w.t.Context())
	require.NoError(w.t, err)
	require.NoError(w.t, s.Call(w.t.Context(), http.MethodPut, "/redis/"+w.port, &server))
	require.True(w.t, server.Started)
}

func (w *world) startSidecar() {
	w.sidecar = rig.StartSidecar(w.t, "shop", w.given)
	for _, side := range sides {
		for _, path := range []string{"/v1.0/healthz", "/v1.0/configuration/configuration-?/subscribe"} {
			eventually.True(w.t, func() bool {
				status, _ := w.call(side, "GET", path, "")
				return status < http.StatusMultipleChoices
			}, "%s succeeds", path)
		}
	}
}

// restart stops or kills the local service, and sometimes kills the sidecar. Events may be on their way.
func (w *world) restart() {
	both := w.random.IntN(3) == 0
	if both {
		w.sidecar.Kill()
	}
	w.machine.Service.Signal([]os.Signal{syscall.SIGTERM, syscall.SIGKILL, syscall.SIGKILL}[w.random.IntN(3)])
	w.machine.Service.Wait()
	w.machine.StartService()
	w.startEmbedded()
	if both {
		w.startSidecar()
	}
}

// serveApp refuses every tenth event once.
func (w *world) serveApp(rw http.ResponseWriter, r *http.Request) {
	var body struct {
		PubsubName string
		Data       int
		Items      map[string]struct{ Value string }
	}
	_ = json.NewDecoder(r.Body).Decode(&body)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch path := r.URL.Path; {
	case path == "/dapr/subscribe":
		fmt.Fprint(rw, `[{"pubsubname": "pubsub-redis", "topic": "orders", "route": "/event"}, {"pubsubname": "pubsub-embedded", "topic": "orders", "route": "/event"}]`)
	case path == "/event":
		event := fmt.Sprint(body.PubsubName, body.Data)
		if w.attempts[event]++; w.attempts[event] < attemptsFor(body.Data) {
			rw.WriteHeader(http.StatusInternalServerError)
		}
	case strings.HasPrefix(path, "/configuration/"):
		for _, item := range body.Items {
			w.configured[strings.TrimPrefix(path, "/configuration/configuration-")] = item.Value
		}
	default:
		http.NotFound(rw, r)
	}
}

func attemptsFor(event int) int {
	if event%10 == 0 {
		return 2
	}
	return 1
}

func (w *world) allEventsProcessed() bool {
	w.mu.Lock()
	attempts := maps.Clone(w.attempts)
	w.mu.Unlock()
	for _, side := range sides {
		for event := range w.published {
			if attempts[fmt.Sprint("pubsub-"+side, event)] < attemptsFor(event) {
				return false
			}
		}
	}
	return true
}

// call returns the status, and the etag with the body. The side replaces the first ? of the path.
func (w *world) call(side, method, path, body string) (status int, response string) {
	a, err := w.sidecar.Try(method, strings.Replace(path, "?", side, 1), body, "Content-Type: application/json")
	if err != nil {
		return http.StatusServiceUnavailable, err.Error()
	}
	return a.Status, a.Header.Get("ETag") + " " + strings.ReplaceAll(a.Body, "-"+side, "-?")
}

// both makes a call on each side, and compares the responses.
func (w *world) both(method, path, body string) (status int) {
	wantStatus, want := w.call(genuine, method, path, body)
	var got string
	// After a restart, a driver may try a connection to the process that has ended.
	eventually.True(w.t, func() bool {
		status, got = w.call(embedded, method, path, body)
		return status < http.StatusInternalServerError || got == want
	}, "%s %s %s responds with %d %s", method, path, body, wantStatus, want)
	require.Equal(w.t, fmt.Sprint(wantStatus, want), fmt.Sprint(status, got), "%s %s %s", method, path, body)
	return status
}

const keys = 6

func (w *world) key() string { return "k" + strconv.Itoa(w.random.IntN(keys)) }

// item returns a write with a random condition and time to live.
func (w *world) item() string {
	options := []string{"", "", `, "options": {"concurrency": "first-write"}`, fmt.Sprintf(`, "etag": "%d"`, 1+w.random.IntN(3)), `, "metadata": {"ttlInSeconds": "3600"}`}
	return fmt.Sprintf(`{"key": %q, "value": %d%s}`, w.key(), w.random.IntN(1000), options[w.random.IntN(len(options))])
}

func (w *world) save() {
	require.Contains(w.t, []int{http.StatusNoContent, http.StatusConflict}, w.both("POST", "/v1.0/state/state-?", "["+w.item()+"]"))
}

func (w *world) get()    { w.both("GET", "/v1.0/state/state-?/"+w.key(), "") }
func (w *world) remove() { w.both("DELETE", "/v1.0/state/state-?/"+w.key(), "") }

func (w *world) transact() {
	w.both("POST", "/v1.0/state/state-?/transaction", fmt.Sprintf(
		`{"operations": [{"operation": "delete", "request": {"key": %q}}, {"operation": "upsert", "request": %s}]}`, w.key(), w.item()))
}

func (w *world) lock() {
	body := fmt.Sprintf(`{"resourceId": %q, "lockOwner": "o%d", "expiryInSeconds": 3600}`, w.key(), w.random.IntN(2))
	require.Equal(w.t, http.StatusOK, w.both("POST", "/v1.0-alpha1/lock/lock-?", body))
}

func (w *world) unlock() {
	w.both("POST", "/v1.0-alpha1/unlock/lock-?", fmt.Sprintf(`{"resourceId": %q, "lockOwner": "o%d"}`, w.key(), w.random.IntN(2)))
}

func (w *world) publish() {
	require.Equal(w.t, http.StatusNoContent, w.both("POST", "/v1.0/publish/pubsub-?/orders", strconv.Itoa(w.published)))
	w.published++
}

func (w *world) configure() {
	key, value := w.key(), strconv.Itoa(w.random.Int())
	for _, side := range sides {
		require.NoError(w.t, w.redis[side].Set(w.t.Context(), key, value, 0).Err())
		eventually.True(w.t, func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.configured[side+"/"+key] == value
		}, "%s tells the app about %s", side, key)
	}
}

func (w *world) compareState() {
	for i := range keys {
		w.both("GET", "/v1.0/state/state-?/k"+strconv.Itoa(i), "")
	}
	w.both("GET", "/v1.0/configuration/configuration-?", "")
}
