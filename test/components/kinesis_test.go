package components

import (
	"crypto/md5"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

const kinesisType = "bindings.aws.kinesis"

// stream creates a stream with one shard, and returns the settings of a binding for it.
func (a aws) stream(t *testing.T, name string) settings {
	t.Helper()
	a.json(t, "kinesis", "Kinesis_20131202.CreateStream", `{"StreamName": "`+name+`", "ShardCount": 1}`)
	return a.settings(settings{"streamName": name, "consumerName": name + "-app", "backOffDuration": "10ms"})
}

// leaseTable creates the table of a binding as Dapr does, with the attributes of the first shard.
func (a aws) leaseTable(t *testing.T, s settings, attributes string) {
	t.Helper()
	a.json(t, "dynamodb", "DynamoDB_20120810.CreateTable", `{"TableName": "`+s["consumerName"]+`", "BillingMode": "PAY_PER_REQUEST",
		"AttributeDefinitions": [{"AttributeName": "ShardID", "AttributeType": "S"}], "KeySchema": [{"AttributeName": "ShardID", "KeyType": "HASH"}]}`)
	a.putLease(t, s, attributes)
}

const firstShard = `"ShardID": {"S": "shardId-000000000000"}`

func (a aws) putLease(t *testing.T, s settings, attributes string) {
	t.Helper()
	a.json(t, "dynamodb", "DynamoDB_20120810.PutItem", fmt.Sprintf(`{"TableName": %q, "Item": {%s, %s}}`, s["consumerName"], firstShard, attributes))
}

// lease returns an attribute of the first shard, or "".
func (a aws) lease(t *testing.T, s settings, attribute string) string {
	t.Helper()
	_, response := send(t, http.MethodPost, string(a), fmt.Sprintf(`{"TableName": %q, "Key": {%s}}`, s["consumerName"], firstShard),
		authorization("dynamodb"), "X-Amz-Target: DynamoDB_20120810.GetItem", "Content-Type: application/x-amz-json-1.0")
	var got struct{ Item map[string]struct{ S string } }
	_ = json.Unmarshal([]byte(response), &got) // the emulator can fail while the item changes
	return got.Item[attribute].S
}

// stalled matches the log of a binding whose machine was too slow to write a checkpoint.
var stalled = regexp.MustCompile("giving up|cannot store the checkpoint")

// gets responds to the next event, which must have the body. Events that the app has processed may come again only if the
// binding has stalled.
func (b *bound) gets(t *testing.T, body string, status int) {
	t.Helper()
	b.holds(t, body).respond(status, "")
	if status == http.StatusOK {
		b.processed = append(b.processed, body)
	}
}

// holds is gets without the response.
func (b *bound) holds(t *testing.T, body string) event {
	t.Helper()
	for {
		e := next(t, b.events)
		if e.body == body {
			return e
		}
		require.Contains(t, b.processed, e.body, "want %s", body)
		require.Regexp(t, stalled, b.log.String(), "%s has come again without a reason", e.body)
		e.respond(http.StatusOK, "")
	}
}

func (a aws) kinesis(t *testing.T) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { t.Run("restart", a.kinesisRestart) })
	all.Go(func() { t.Run("after Dapr", a.kinesisAfterDapr) })
	all.Go(func() { t.Run("silence", a.kinesisSilence) })
	all.Go(func() { t.Run("rotated secret", a.kinesisRotatedSecret) })
	all.Go(func() { t.Run("mistakes", a.kinesisMistakes) })
	for _, mode := range []string{"shared", "extended"} {
		all.Go(func() { t.Run("new shards, "+mode, func(t *testing.T) { a.kinesisNewShards(t, mode) }) })
	}
}

// Settings of bindings.aws.kinesis: streamName, consumerName, endpoint.
func (a aws) kinesisRestart(t *testing.T) {
	s := a.stream(t, "orders")
	b := openBinding(t, kinesisType, s)
	b.call(t, "create", `"too early"`, settings{"partitionKey": "ann"})
	time.Sleep(2 * time.Millisecond) // the times of Kinesis have no more precision
	stop, wait := b.receive(t)
	eventually.True(t, func() bool { return a.lease(t, s, "AssignedTo") != "" }, "the binding makes its table, and takes the shard")
	for _, order := range []string{"1", "2", "3"} {
		b.call(t, "create", order, nil)
	}
	b.gets(t, "1", http.StatusInternalServerError)
	b.gets(t, "1", http.StatusOK)
	require.Contains(t, b.log.String(), "the topic is blocked")
	running := b.holds(t, "2")
	stop()
	running.respond(http.StatusOK, "")
	wait()
	eventually.True(t, func() bool { return a.lease(t, s, "AssignedTo") == "" || stalled.MatchString(b.log.String()) }, "the binding releases the shard")

	again := openBinding(t, kinesisType, with(s, settings{"backOffMaxRetries": "1"}))
	again.processed = []string{"1", "2", "3"}
	fmt.Fprint(&again.log, stalled.FindString(b.log.String()))
	again.call(t, "create", "4", nil)
	again.receive(t)
	again.gets(t, "3", http.StatusInternalServerError)
	again.gets(t, "3", http.StatusInternalServerError)
	again.gets(t, "4", http.StatusOK)
}

// aggregated is a record of the Kinesis Producer Library with the events "a" and "b".
func aggregated() string {
	const message = "\x0a\x01k" + "\x1a\x05\x08\x00\x1a\x01a" + "\x1a\x05\x08\x00\x1a\x01b"
	checksum := md5.Sum([]byte(message))
	return "\xf3\x89\x9a\xc2" + message + string(checksum[:])
}

func (a aws) kinesisAfterDapr(t *testing.T) {
	s := a.stream(t, "moved")
	ofDapr := func(until time.Time, checkpoint string) string {
		return fmt.Sprintf(`"AssignedTo": {"S": "moved-app"}, "LeaseTimeout": {"S": %q}, "Checkpoint": {"S": %q}`, until.UTC().Format(time.RFC3339Nano), checkpoint)
	}
	a.leaseTable(t, s, ofDapr(time.Now().Add(time.Hour), "1"))
	var searches atomic.Int32
	second, expired := make(chan struct{}), make(chan struct{})
	b := openBinding(t, kinesisType, with(s, settings{"endpoint": a.behind(t, func(_ http.ResponseWriter, r *http.Request) bool {
		if strings.HasSuffix(r.Header.Get("X-Amz-Target"), ".GetItem") && searches.Add(1) == 2 {
			close(second)
			select {
			case <-expired:
			case <-t.Context().Done():
			}
		}
		return false
	})}))
	damaged := aggregated() + "!"
	for _, record := range []string{"one", "two", aggregated(), damaged} {
		b.callWithBytes(t, "create", record, nil)
	}
	b.receive(t)
	next(t, second)                           // the first search has left the shard to Dapr
	a.putLease(t, s, ofDapr(time.Now(), "2")) // Dapr's sidecar has processed another record, and has died
	close(expired)
	for _, body := range []string{"a", "b", damaged} {
		b.gets(t, body, http.StatusOK)
	}
	eventually.True(t, func() bool { return a.lease(t, s, "Checkpoint") == "4" }, "the checkpoint is written")
}

func (a aws) kinesisSilence(t *testing.T) {
	if testing.Short() {
		t.Skip("slow")
	}
	m := newKinesisMock(t, a)
	cable := servers.NewCable(t, strings.TrimPrefix(m.url, "http://"))
	b := openBinding(t, kinesisType, a.settings(settings{"endpoint": "http://" + cable.Address, "streamName": "s", "consumerName": "quiet", "mode": "extended"}))
	m.add("hold")
	b.receive(t)
	b.gets(t, "hold", http.StatusOK)
	cable.ForgetAndWatch(t)
	m.add("after")
	b.gets(t, "after", http.StatusOK)
}

// The mock takes every time for one before the first record, so a lost position shows as a repeated record.
func (a aws) kinesisRotatedSecret(t *testing.T) {
	m := newKinesisMock(t, a)
	s := a.settings(settings{"endpoint": m.url, "streamName": "s", "consumerName": "rotated", "mode": "extended", "backOffDuration": "1h"})
	b := openBinding(t, kinesisType, s)
	for _, record := range []string{"done", "fails", "waits"} {
		m.add(record)
	}
	b.receive(t)
	b.gets(t, "done", http.StatusOK)
	b.gets(t, "fails", http.StatusInternalServerError)
	require.NoError(t, b.Components().Open(t.Context(), spec(kinesisType, with(s, settings{"secretKey": "new"}))))
	b.gets(t, "fails", http.StatusOK)
	b.gets(t, "waits", http.StatusOK)
}

func (a aws) kinesisMistakes(t *testing.T) {
	b := openBinding(t, kinesisType, a.settings(settings{"streamName": "missing"}))
	b.fails(t, "create", "1", nil, "ResourceNotFoundException")
	b.receive(t)
	eventually.True(t, func() bool { return strings.Contains(b.log.String(), "consumerName is missing") }, "the log names the setting")
	wrong := spec(kinesisType, a.settings(settings{"streamName": "s", "mode": "fast"}))
	wrong.Name = "wrong"
	require.ErrorContains(t, b.Components().Open(t.Context(), wrong), "use shared or extended")
}

// Settings of bindings.aws.kinesis: mode, region, accessKey, secretKey, sessionToken.
func (a aws) kinesisNewShards(t *testing.T, mode string) {
	t.Helper()
	m := newKinesisMock(t, a)
	b := openBinding(t, kinesisType, settings{
		"endpoint": m.url, "streamName": "s", "consumerName": "split-" + mode, "mode": mode,
		"region": "us-east-1", "accessKey": "ann", "secretKey": "any", "sessionToken": "today",
	})
	b.call(t, "create", "0", settings{"partitionKey": "bob"})
	require.Regexp(t, `^bob today .*Credential=ann/\d+/us-east-1/kinesis`, next(t, m.puts))

	const parent, left, right, merged = "shardId-000000000000", "left", "right", "merged"
	m.add("1")
	stop, wait := b.receive(t)
	b.gets(t, "1", http.StatusOK)
	m.change(func() {
		m.shards[0].records = append(m.shards[0].records, "2")
		m.shards[0].closed = true
		m.shards = append(m.shards,
			&mockShard{ShardID: left, ParentShardID: parent, closed: true},
			&mockShard{ShardID: right, ParentShardID: parent, closed: true, records: []string{"3", "4"}},
			&mockShard{ShardID: merged, ParentShardID: left, AdjacentParentShardID: right, records: []string{"5"}})
		m.registered = false // as another replica does when it stops
	})
	for _, body := range []string{"2", "3", "4", "5"} {
		b.gets(t, body, http.StatusOK)
	}
	m.change(func() { require.Equal(t, mode == "extended", m.registered) })
	stop()
	wait()
	require.NoError(t, b.Components().Close(t.Context(), name))
	eventually.True(t, func() (deregistered bool) {
		m.change(func() { deregistered = !m.registered })
		return deregistered
	}, "the consumer is deregistered")
}
