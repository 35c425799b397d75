package components

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/smithy-go/eventstream"
	"github.com/stretchr/testify/require"
)

// behind returns the URL of a proxy that passes to the emulator what the function does not respond.
func (a aws) behind(t *testing.T, respond func(http.ResponseWriter, *http.Request) bool) string {
	t.Helper()
	target, err := url.Parse(string(a))
	require.NoError(t, err)
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !respond(w, r) {
			proxy.ServeHTTP(w, r)
		}
	}))
}

// kinesisMock is one stream, with what the emulator lacks: shards that end, and subscriptions. A sequence number counts
// the records of its shard, and every timestamp is before the first. Each response has one record at most.
type kinesisMock struct {
	url  string
	puts chan string

	mu         sync.Mutex
	shards     []*mockShard
	registered bool
}

type mockShard struct {
	ShardID               string `json:"ShardId"`
	ParentShardID         string `json:"ParentShardId,omitempty"`
	AdjacentParentShardID string `json:"AdjacentParentShardId,omitempty"`

	records []string
	closed  bool
}

func newKinesisMock(t *testing.T, dynamoDB aws) *kinesisMock {
	t.Helper()
	m := &kinesisMock{puts: make(chan string, 10), shards: []*mockShard{{ShardID: "shardId-000000000000"}}}
	m.url = dynamoDB.behind(t, m.respond)
	return m
}

func (m *kinesisMock) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

func (m *kinesisMock) shard(id string) *mockShard {
	return m.shards[slices.IndexFunc(m.shards, func(s *mockShard) bool { return s.ShardID == id })]
}

func (m *kinesisMock) add(record string) {
	m.change(func() { m.shards[0].records = append(m.shards[0].records, record) })
}

type object = map[string]any

// after returns the record after a sequence number, if there is one, and the position from which to go on. That is nil
// at the end of a closed shard.
func (s *mockShard) after(sequence string) (records []object, position *string) {
	n, _ := strconv.Atoi(sequence)
	if n < len(s.records) {
		n++
		records = []object{{"Data": []byte(s.records[n-1]), "SequenceNumber": strconv.Itoa(n)}}
	} else if s.closed {
		return nil, nil
	}
	return records, new(strconv.Itoa(n))
}

func (m *kinesisMock) respond(w http.ResponseWriter, r *http.Request) bool {
	operation, isKinesis := strings.CutPrefix(r.Header.Get("X-Amz-Target"), "Kinesis_20131202.")
	if !isKinesis {
		return false
	}
	var req struct {
		ShardID, ExclusiveStartShardID, ShardIterator, StartingSequenceNumber, PartitionKey string
		StartingPosition                                                                    struct{ SequenceNumber string }
	}
	_ = json.NewDecoder(r.Body).Decode(&req)
	m.mu.Lock()
	defer m.mu.Unlock()
	response := object{}
	switch {
	case operation == "PutRecord":
		m.puts <- fmt.Sprintln(req.PartitionKey, r.Header.Get("X-Amz-Security-Token"), r.Header.Get("Authorization"))
	case operation == "DescribeStream":
		i := 1 + slices.IndexFunc(m.shards, func(s *mockShard) bool { return s.ShardID == req.ExclusiveStartShardID })
		response["StreamDescription"] = object{"StreamARN": "arn:aws:kinesis:us-east-1:123456789012:stream/s", "Shards": m.shards[i : i+1], "HasMoreShards": i+1 < len(m.shards)}
	case operation == "GetShardIterator":
		response["ShardIterator"] = req.ShardID + " " + req.StartingSequenceNumber
	case operation == "GetRecords":
		id, sequence, _ := strings.Cut(req.ShardIterator, " ")
		records, position := m.shard(id).after(sequence)
		response["Records"] = records
		if position != nil {
			response["NextShardIterator"] = id + " " + *position
		}
	case operation == "RegisterStreamConsumer":
		m.registered = true
	case !m.registered:
		w.WriteHeader(http.StatusBadRequest)
		response["__type"] = "ResourceNotFoundException"
	case operation == "DeregisterStreamConsumer":
		m.registered = false
	case operation == "DescribeStreamConsumer":
		response["ConsumerDescription"] = object{"ConsumerARN": "arn:aws:kinesis:us-east-1:123456789012:stream/s/consumer/c:1", "ConsumerStatus": "ACTIVE"}
	case operation == "SubscribeToShard":
		m.push(w, r, m.shard(req.ShardID), req.StartingPosition.SequenceNumber)
		return true
	}
	_ = json.NewEncoder(w).Encode(response)
	return true
}

// push serves a subscription, which expires after one record unless that is "hold". The caller holds m.mu.
func (m *kinesisMock) push(w http.ResponseWriter, r *http.Request, shard *mockShard, sequence string) {
	write := func(typ string, payload object) {
		message := eventstream.Message{}
		message.Headers.Set(":message-type", eventstream.StringValue("event"))
		message.Headers.Set(":event-type", eventstream.StringValue(typ))
		message.Payload, _ = json.Marshal(payload)
		_ = eventstream.NewEncoder().Encode(w, message)
		_ = http.NewResponseController(w).Flush()
	}
	write("initial-response", object{})
	for r.Context().Err() == nil {
		records, position := shard.after(sequence)
		if position != nil && records == nil {
			m.mu.Unlock()
			time.Sleep(20 * time.Millisecond)
			m.mu.Lock()
			continue
		}
		write("SubscribeToShardEvent", object{"Records": records, "ContinuationSequenceNumber": position})
		if position == nil || string(records[0]["Data"].([]byte)) != "hold" {
			return
		}
		sequence = *position
	}
}
