package daprd

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

const (
	topicsOfKind, backlogEvents, backlogEventBytes = 4, 40, 500_000
	healthyEvents                                  = 500
)

// backlogKinds has the end of the subscription for each kind of topic.
var backlogKinds = map[string]string{
	"plain":   "",
	"failing": "",
	"ordered": "  metadata: {orderedBy: topic}\n",
	"bulk":    "  bulkSubscribe: {enabled: true}\n",
}

// backlogApp handles only the topic "healthy" until repaired is closed. The others hang or fail.
type backlogApp struct {
	repaired chan struct{}

	mu sync.Mutex
	// handled has the numbers of the successful events by topic, and an entry for each topic that has had an attempt.
	handled map[string][]int
}

func (a *backlogApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type event struct{ Data struct{ N int } }
	type entry struct {
		EntryID string
		Event   event
	}
	var body struct {
		event
		Entries []entry
	}
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil {
		http.NotFound(w, r)
		return
	}
	topic := r.URL.Path[1:]
	a.record(topic)
	select {
	case <-a.repaired:
	default:
		if strings.HasPrefix(topic, "failing") {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		if topic != "healthy" {
			<-a.repaired
		}
	}
	if body.Entries == nil {
		a.record(topic, body.Data.N)
		return
	}
	var statuses []string
	for _, e := range body.Entries {
		a.record(topic, e.Event.Data.N)
		statuses = append(statuses, fmt.Sprintf(`{"entryId":%q,"status":"SUCCESS"}`, e.EntryID))
	}
	fmt.Fprintf(w, `{"statuses":[%s]}`, strings.Join(statuses, ","))
}

func (a *backlogApp) record(topic string, numbers ...int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.handled[topic] = append(a.handled[topic], numbers...)
}

// await waits until each of the topics has had an attempt, and a number of successful events.
func (a *backlogApp) await(t *testing.T, events int, topics ...string) {
	t.Helper()
	eventually.NoError(t, 3*time.Minute, func() error {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, topic := range topics {
			if numbers, begun := a.handled[topic]; !begun || len(numbers) < events {
				return fmt.Errorf("%s has handled %d events; it has begun: %t", topic, len(numbers), begun)
			}
		}
		return nil
	})
}

func TestBacklogStaysWithinTheMemoryLimit(t *testing.T) {
	tier.Second(t, "moves 320 MB through each of four brokers")
	var topics []string
	subscriptions := subscriptionYAML("healthy", "/healthy", backlogKinds["ordered"])
	for kind, more := range backlogKinds {
		for n := range topicsOfKind {
			topic := fmt.Sprint(kind, n)
			topics = append(topics, topic)
			subscriptions += subscriptionYAML(topic, "/"+topic, more)
		}
	}
	for name, broker := range map[string]func(*testing.T) string{
		"redis": func(t *testing.T) string {
			t.Helper()
			return component("pubsub", "pubsub.redis", "redisHost="+servers.Redis(t), "processingTimeout=10m")
		},
		"nats": func(t *testing.T) string {
			t.Helper()
			resource, _ := killedDefault(t, t.TempDir())
			return strings.Replace(resource, `"2s"`, `"1m"`, 1) // A busy machine must not cause redeliveries.
		},
		"rabbitmq": func(t *testing.T) string {
			t.Helper()
			resource, _ := cutRabbitMQ(t, "")
			return resource
		},
		"kafka": func(t *testing.T) string {
			t.Helper()
			address, _ := kafkatest.Broker(t, append([]string{"healthy"}, topics...)...)
			return component("pubsub", "pubsub.kafka", "brokers="+address, "authType=none", "initialOffset=oldest")
		},
	} {
		t.Run(name, func(t *testing.T) { workOffBacklog(t, broker(t), subscriptions, topics) })
	}
}

func workOffBacklog(t *testing.T, broker, subscriptions string, topics []string) {
	t.Helper()
	app := &backlogApp{repaired: make(chan struct{}), handled: make(map[string][]int)}
	repair := sync.OnceFunc(func() { close(app.repaired) })
	defer repair()
	// The sidecar sets this GOMEMLIMIT in a container of 256 MiB. daprd-all never has the race detector.
	limited := rig.Given{Program: "daprd-all", AppPort: rig.ServeApp(t, app), Resources: broker + subscriptions, Env: []string{"GOMEMLIMIT=205MiB"}}
	first := start(t, "a", limited) // RabbitMQ keeps events only for an existing subscription.
	first.WaitFor("/v1.0/healthz")
	first.Stop()
	publisher := start(t, "publisher", rig.Given{Program: "daprd-all", Resources: broker})
	publish := func(topic string, events, size int) (numbers []int) {
		for n := range events {
			body := fmt.Sprintf(`{"n":%d,"scan":"%s"}`, n, strings.Repeat("x", size))
			publisher.Call(http.MethodPost, "/v1.0/publish/pubsub/"+topic+"?metadata.partitionKey=k", body, "Content-Type: application/json").Is(t, http.StatusNoContent, "")
			numbers = append(numbers, n)
		}
		return numbers
	}
	published := make(map[string][]int)
	for _, topic := range topics {
		published[topic] = publish(topic, backlogEvents, backlogEventBytes)
	}

	s := start(t, "a", limited)
	app.await(t, 0, topics...)
	published["healthy"] = publish("healthy", healthyEvents, 0)
	app.await(t, healthyEvents, "healthy")
	s.WaitLog("the topic is blocked")
	repair()
	app.await(t, backlogEvents, topics...)
	peak := (s.peakMemory() - s.statusBytes("RssFile")) >> 20
	t.Logf("the sidecar's private memory reached %d MiB", peak)
	require.Less(t, peak, 256)

	app.mu.Lock()
	defer app.mu.Unlock()
	for topic, numbers := range published {
		assert.ElementsMatch(t, numbers, app.handled[topic], topic)
		if topic == "healthy" || strings.HasPrefix(topic, "ordered") {
			assert.IsIncreasing(t, app.handled[topic], topic)
		}
	}
}

// The small events raise the prefetch count to 100, and that many large ones would take most of the memory.
func TestLargeEventsAfterSmallOnesStayInRabbitMQ(t *testing.T) {
	tier.Second(t, "starts RabbitMQ")
	const small, large = 600, 80
	address := "amqp://guest:guest@" + servers.RabbitMQ(t)
	broker := component("pubsub", "pubsub.rabbitmq", "connectionString="+address)
	app := &backlogApp{repaired: make(chan struct{}), handled: make(map[string][]int)}
	close(app.repaired)
	var paused sync.RWMutex
	port := rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paused.RLock()
		defer paused.RUnlock()
		app.ServeHTTP(w, r)
	}))
	resources := broker + subscriptionYAML("scans", "/scans", backlogKinds["ordered"])
	s := start(t, "a", rig.Given{Program: "daprd-all", AppPort: port, Resources: resources, Env: []string{"GOMEMLIMIT=205MiB"}})
	s.WaitFor("/v1.0/healthz")
	admin, err := amqp.Dial(address)
	require.NoError(t, err)
	defer admin.Close()
	channel, err := admin.Channel()
	require.NoError(t, err)

	var published []int
	publishWhilePaused := func(events, size int) (atBroker int) {
		paused.Lock()
		defer paused.Unlock()
		for range events {
			body := fmt.Sprintf(`{"n":%d,"scan":"%s"}`, len(published), strings.Repeat("x", size))
			s.Call(http.MethodPost, "/v1.0/publish/pubsub/scans", body, "Content-Type: application/json").Is(t, http.StatusNoContent, "")
			published = append(published, len(published))
		}
		queue, err := channel.QueueDeclarePassive("a-scans", false, false, false, false, nil)
		require.NoError(t, err)
		return queue.Messages
	}
	publishWhilePaused(small, 0)
	app.await(t, small, "scans")
	assert.Greater(t, publishWhilePaused(large, 1_000_000), large/4)
	app.await(t, small+large, "scans")
	app.mu.Lock()
	defer app.mu.Unlock()
	assert.Equal(t, published, app.handled["scans"])
}
