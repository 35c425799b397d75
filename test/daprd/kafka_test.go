package daprd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/kafkatest"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// kafkaApp subscribes to orders and audit, and has the input binding feed. It notes the data of each event by its path.
type kafkaApp struct {
	mu  sync.Mutex
	got map[string][]string
}

func (a *kafkaApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/dapr/subscribe" {
		fmt.Fprint(w, `[{"pubsubname": "bus", "topic": "orders", "route": "/orders"}, {"pubsubname": "bus", "topic": "audit", "route": "/audit"}]`)
		return
	}
	body, _ := io.ReadAll(r.Body)
	var event struct{ Data string }
	if r.Method == http.MethodPost && json.Unmarshal(body, &event) == nil {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.got[r.URL.Path] = append(a.got[r.URL.Path], event.Data)
	}
}

// expect waits until the subscription and the binding both have the events of the topic, and no others.
func (a *kafkaApp) expect(t *testing.T, topic string, want ...string) {
	t.Helper()
	for _, path := range []string{"/" + topic, "/feed"} {
		var got []string
		eventually.True(t, func() bool {
			got = append(got, a.take(path)...)
			return len(got) >= len(want)
		}, "%s has %q", path, want)
		require.ElementsMatch(t, want, got, path)
	}
}

func (a *kafkaApp) take(path string) []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer delete(a.got, path)
	return a.got[path]
}

// placed returns a topic whose partitions have their replicas on these brokers. The first one of each is its leader.
func placed(name string, replicas ...[]int32) kmsg.CreateTopicsRequestTopic {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for partition, brokers := range replicas {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(partition), Replicas: brokers})
	}
	return topic
}

func TestKafkaWithTwoBrokers(t *testing.T) {
	t.Parallel()
	cluster := servers.NewKafkaPair(t)
	kafkatest.CreateTopic(t, cluster.Address, placed("orders", []int32{2, 1}))
	kafkatest.CreateTopic(t, cluster.Address, placed("audit", []int32{1}, []int32{2}))
	admin, err := kgo.NewClient(kgo.SeedBrokers(cluster.Address))
	require.NoError(t, err)
	defer admin.Close()

	common := []string{"brokers=" + cluster.Address, "authType=none", "heartbeatInterval=500ms", "readTimeout=1m"}
	bus := component("bus", "pubsub.kafka", common...)
	feed := component("feed", "bindings.kafka", append(common, "topics=orders,audit", "consumerGroup=feed")...)
	till := rig.StartSidecar(t, "till", rig.Given{Program: "daprd-all", Resources: bus})
	publish := func(topic, query, data string) rig.Answer {
		return till.Call(http.MethodPost, "/v1.0/publish/bus/"+topic+query, `"`+data+`"`, "Content-Type: application/json")
	}
	send := func(topic string, partition int, data ...string) {
		for _, each := range data {
			publish(topic, fmt.Sprint("?metadata.partitionNumber=", partition), each).Is(t, http.StatusNoContent, "")
		}
	}
	app := &kafkaApp{got: make(map[string][]string)}
	port := rig.ServeApp(t, app)
	start := func() *rig.Sidecar {
		return rig.StartSidecar(t, "shop", rig.Given{Program: "daprd-all", Resources: bus + feed, AppPort: port})
	}
	health := func(s *rig.Sidecar) rig.Answer { return s.Call(http.MethodGet, "/v1.0/healthz?events=true", "") }

	// Both groups begin at the end, which is the default.
	send("audit", 1, "before the groups")
	shop := start()
	for _, group := range []string{"shop", "feed"} {
		eventually.True(t, func() bool {
			response, err := (&kmsg.OffsetFetchRequest{Group: group}).RequestWith(t.Context(), admin)
			return err == nil && len(response.Topics) == 2 && len(response.Topics[0].Partitions)+len(response.Topics[1].Partitions) == 3
		}, "the group %s has its first offsets", group)
	}
	send("orders", 0, "from broker 2")
	app.expect(t, "orders", "from broker 2")

	// A replicated partition fails over, and one without a replica is reported.
	cluster.StopSecond()
	send("orders", 0, "after the failover")
	app.expect(t, "orders", "after the failover")
	const leaderless = `partition 1 of topic \"audit\": it has no leader`
	shop.Await("the metadata names the partition twice", func() bool {
		return strings.Count(strings.ReplaceAll(shop.Call(http.MethodGet, "/v1.0/metadata", "").Body, `\\\`, `\`), leaderless) == 2
	})
	require.NotEqual(t, http.StatusNoContent, health(shop).Status)
	keyless := slices.Repeat([]string{"any partition"}, 10)
	for _, data := range keyless {
		eventually.True(t, func() bool { return publish("audit", "", data).Status == http.StatusNoContent }, "an event without a key is published")
	}
	app.expect(t, "audit", keyless...)

	// While the app is stopped, retention removes 2 of 4 events. It starts with the partition still down.
	shop.Stop()
	send("orders", 0, "removed", "removed too", "kept", "kept too")
	removal := kmsg.NewPtrDeleteRecordsRequest()
	removal.Topics = []kmsg.DeleteRecordsRequestTopic{{Topic: "orders", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 4}}}}
	removed, err := removal.RequestWith(t.Context(), admin)
	require.NoError(t, err)
	require.EqualValues(t, 4, removed.Topics[0].Partitions[0].LowWatermark)
	shop = start()
	app.expect(t, "orders", "kept", "kept too")
	shop.WaitMetric(`reason="removed",topic="orders"} 2`)
	shop.WaitMetric(`reason="removed"} 2`)
	shop.WaitLog("Kafka has removed 2 events")
	send("audit", 0, "beside the failed partition")
	app.expect(t, "audit", "beside the failed partition")
	shop.WaitLog(leaderless)
	require.NotContains(t, health(shop).Body, "orders")

	cluster.StartSecond()
	send("audit", 1, "after the repair")
	app.expect(t, "audit", "after the repair")
	shop.WaitFor("/v1.0/healthz?events=true")
}
