package daprd

import (
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/pluggable/pluggabletest"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// killedEvents is not 100000 by default, because that takes minutes on a small machine.
var killedEvents = flag.Int("events", 3_000, "the number of events while programs are killed")

var allBrokers = flag.Bool("all-brokers", false, "kill programs with every broker, not only with Redis and the default one")

// recordTo is the environment variable that makes the test program an app. It has the name of
// the file to which the app writes the events.
const recordTo = "TEST_RECORD_TO"

func TestMain(m *testing.M) {
	if file := os.Getenv(recordTo); file != "" {
		fmt.Fprintln(os.Stderr, record(file, os.Getenv("APP_PORT")))
		os.Exit(1)
	}
	if port := os.Getenv(respondOn); port != "" {
		fmt.Fprintln(os.Stderr, respondWithPort(port))
		os.Exit(1)
	}
	if socket := os.Getenv(plugSocket); socket != "" {
		fmt.Fprintln(os.Stderr, pluggabletest.Serve(os.Getenv("EVENTS"), socket))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// An event has a key and a number that grows with each event of the key.
const (
	keys       = 100
	eventForm  = "%02d %06d"
	lineLength = len("00 000000\n")
)

var eventData = regexp.MustCompile(`"data":"([0-9 ]+)"`)

// record is an app that writes each event to the file before it responds.
func record(file, port string) error {
	out, err := os.OpenFile(file, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	return http.ListenAndServe("127.0.0.1:"+port, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		event := eventData.FindSubmatch(body)
		if event == nil {
			w.WriteHeader(http.StatusNotFound) // the app lists no subscriptions
		} else if _, err := out.Write(append(event[1], '\n')); err != nil {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
}

// victim is a program that is killed and started again.
type victim struct {
	*rig.Process
	start func() *exec.Cmd
}

func newVictim(t *testing.T, start func() *exec.Cmd) *victim {
	t.Helper()
	return &victim{rig.Run(t, start()), start}
}

func (v *victim) restart() {
	v.T.Helper()
	v.Kill()
	v.Process = rig.Run(v.T, v.start())
}

// killedBroker starts a broker. It returns the component, and a function that kills the broker and starts it again.
type killedBroker func(t *testing.T, home string) (resource string, restart func())

// Every event arrives although the apps, the sidecars and the broker are killed three times each.
// With orderedBy and one instance, the events with the same key arrive in order.
func TestKilledPrograms(t *testing.T) {
	tier.Second(t, "is a long kill test")
	t.Parallel()
	brokers := map[string]killedBroker{"redis": killedRedis, "default": killedDefault}
	if *allBrokers {
		maps.Copy(brokers, map[string]killedBroker{"embedded-redis": killedEmbeddedRedis, "rabbitmq": cutRabbitMQ, "mqtt": cutMQTT, "kafka": cutKafka})
	}
	for name, broker := range brokers {
		t.Run(name+" with two instances", func(t *testing.T) {
			t.Parallel()
			killPrograms(t, broker, 2, "")
		})
		if name != "kafka" { // it needs a partitionKey
			t.Run(name+" in order", func(t *testing.T) {
				t.Parallel()
				require.Zero(t, killPrograms(t, broker, 1, "  metadata: {orderedBy: subject}\n"), "events were overtaken by later ones with the same key")
			})
		}
	}
}

func killPrograms(t *testing.T, broker killedBroker, instances int, subscription string) (overtaken int) {
	t.Helper()
	home, file := t.TempDir(), filepath.Join(t.TempDir(), "events")
	resource, restartBroker := broker(t, home)
	path := rig.Program(t, daprdFor(resource))
	var apps, sidecars []*victim
	var apis []string
	for i := range instances {
		app, api, resources := servers.FreePort(t), servers.FreePort(t), t.TempDir()
		own := strings.ReplaceAll(resource, instanceNumber, strconv.Itoa(i))
		require.NoError(t, os.WriteFile(filepath.Join(resources, "resources.yaml"), []byte(own+subscriptionYAML("t", "/t", subscription)), 0o600))
		apis = append(apis, "http://"+net.JoinHostPort("127.0.0.1", api))
		apps = append(apps, newVictim(t, func() *exec.Cmd {
			cmd := exec.Command(os.Args[0])
			cmd.Env = append(os.Environ(), recordTo+"="+file, "APP_PORT="+app)
			return cmd
		}))
		sidecar := newVictim(t, func() *exec.Cmd {
			cmd := exec.Command(path, "--app-id", "a", "--app-port", app, "--dapr-http-port", api, "--dapr-grpc-port", "0", "--metrics-port", "0",
				"--dapr-listen-addresses", "127.0.0.1", "--dapr-internal-grpc-listen-address", "127.0.0.1", "--resources-path", resources)
			cmd.Env = []string{"HOME=" + home, "DAPR_SAME_USER_ONLY=true"}
			return cmd
		})
		sidecars = append(sidecars, sidecar)
		sidecar.WaitLog("app is subscribed")
	}
	victims := []struct {
		name    string
		restart func()
	}{
		{"broker", restartBroker},
		{"app", func() { apps[rand.IntN(instances)].restart() }},
		{"sidecar", func() { sidecars[rand.IntN(instances)].restart() }},
	}

	events := *killedEvents / keys * keys
	var publishing sync.WaitGroup
	defer publishing.Wait()
	publishing.Go(func() {
		for number := 0; number < events/keys && !t.Failed(); number++ {
			assert.NoError(t, publishAll(apis[number%instances], number), "the events cannot be published")
		}
	})

	arrived := func() int {
		info, err := os.Stat(file)
		if err != nil {
			return 0
		}
		return int(info.Size()) / lineLength
	}
	const times = 3
	order := rand.Perm(times * len(victims))
	for i, n := range order { // the victims in a random order, at random moments
		part := events / (len(order) + 1)
		at := i*part + rand.IntN(part)
		eventually.Within(t, 2*time.Minute, func() bool { return arrived() >= at }, "more events arrive")
		v := victims[n%len(victims)]
		v.restart()
		t.Logf("killed the %s after %d events", v.name, at)
	}

	var numbers map[string]int // the next one of each key
	duplicates := 0
	eventually.Within(t, 3*time.Minute, func() bool {
		if arrived() < events {
			return false
		}
		data, err := os.ReadFile(file)
		require.NoError(t, err)
		seen := make(map[string]bool, events)
		numbers, duplicates, overtaken = make(map[string]int), 0, 0
		for line := range strings.Lines(string(data)) {
			if seen[line] {
				duplicates++
				continue
			}
			seen[line] = true
			key, text, _ := strings.Cut(strings.TrimSpace(line), " ")
			number, err := strconv.Atoi(text)
			require.NoError(t, err)
			if number < numbers[key] {
				overtaken++
			}
			numbers[key] = max(numbers[key], number+1)
		}
		return len(seen) == events
	}, "all events arrive")
	t.Logf("%d events, %d duplicates, %d overtaken", events, duplicates, overtaken)
	return overtaken
}

// publishAll publishes one event of each key, and tries again until the broker has all of them.
func publishAll(api string, number int) error {
	type entry struct {
		ID          string            `json:"entryId"`
		Event       string            `json:"event"`
		ContentType string            `json:"contentType"`
		Metadata    map[string]string `json:"metadata"`
	}
	entries := make([]entry, keys)
	for key := range entries {
		entries[key] = entry{strconv.Itoa(key), fmt.Sprintf(eventForm, key, number), "text/plain", map[string]string{"cloudevent.subject": strconv.Itoa(key)}}
	}
	body, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	eventually.Holds(rig.Deadline, func() bool {
		var a rig.Answer
		a, err = rig.Request(http.DefaultClient, http.MethodPost, api+"/v1.0/publish/bulk/pubsub/t", string(body))
		if err == nil && a.Status != http.StatusNoContent {
			err = fmt.Errorf("%d %.1000s", a.Status, a.Body)
		}
		return err == nil
	})
	return err
}
