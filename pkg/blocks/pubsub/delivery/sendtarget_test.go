package delivery

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"
	"github.com/stretchr/testify/require"
	"golang.org/x/time/rate"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/envelope"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/subscription"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/runtime/events"
	"github.com/hyperdapr/dapr/pkg/runtime/resiliency"
)

// delivered returns a message as the event of a subscription. id is the broker's message ID.
func delivered(t *testing.T, topic, id, data string, raw bool) *event {
	t.Helper()
	d := &broker.Delivery{NewMessage: &contrib.NewMessage{Data: []byte(data)}, ID: id}
	e, err := envelope.Parse(d.NewMessage, d.ID, "p", topic, raw)
	require.NoError(t, err)
	c := &Consumer{report: &Reporter{Log: slog.New(slog.DiscardHandler)}, broker: &broker.Broker{Name: "p"}, topic: topic, warnLimit: rate.NewLimiter(1, 1)}
	return &event{Arrival: Arrival{CloudEvent: e}, delivery: d, consumer: c}
}

func startingWith(id, input string) (*subscription.Subscription, error) {
	rule := resource.Rule{StartWorkflow: &resource.WorkflowRoute{Name: "w", ID: id, Input: input}}
	return subscription.New(resource.SubscriptionSpec{Routes: resource.Routes{Rules: []resource.Rule{rule}}}, subscription.Declared)
}

func TestArgumentsOfTargets(t *testing.T) {
	const order = `{"specversion":"1.0","data":{"n":1234567,"big":9007199254740993,"huge":123456789012345678901,"whole":42.0,"none":null,` +
		`"empty":"","item":{"price":1.50},"list":[1,2,3,4,5,6,7,8,9,10]}}`
	const tenTimes = `event.data.list.map(x, %s)`
	costly := "1"
	for range 7 {
		costly = fmt.Sprintf(tenTimes, costly)
	}
	for _, tt := range []struct{ event, id, input, want, err string }{
		{event: order, id: "event.data.big", input: "event.data.item.price", want: "9007199254740993 1.50"},
		{event: order, id: "event.data.huge", input: "event.data.none", want: "123456789012345678901 null"},
		{event: order, id: "event.data.whole", input: "has(event.data.gift)", want: "42 false"},
		{event: order, id: `"o-" + string(event.data.n)`, input: `event.data["big"]`, want: "o-1234567 9007199254740993"},
		{event: order, id: `event.data.big + 2`, input: `{"a": event.data.item, "b": [event.data.big, b"x", duration("1m")]}`,
			want: `9007199254740995 {"a":{"price":1.50},"b":[9007199254740993,"eA==","60s"]}`},
		{event: `{"specversion":"1.0","data":"text"}`, id: "'a'", want: `a "text"`},
		{event: `{"specversion":"1.0","data_base64":"/wA="}`, id: "'a'", want: `a "/wA="`},
		{event: `{"specversion":"1.0","data_base64":"eyJuIjoxLjB9"}`, id: "event.data.n", want: `1 {"n":1.0}`},
		{event: `{"specversion":"1.0"}`, id: "'a'", input: "event.data", want: "a "},
		{event: `{"id":5}`, id: "event.data.id", want: `5 {"id":5}`},
		{event: order, id: "event.data.user", err: "id: event.data.user: the event has no such field"},
		{event: `{"data":"{\"a\":1}"}`, id: "event.data.a", want: `1 {"a":1}`},
		{event: `{"data":"{a}"}`, id: "'a'", want: `a "{a}"`},
		{event: `{"data":"12"}`, id: "'a'", want: `a "12"`},
		{event: `{"data":{"a":"` + strings.Repeat("x", 5000) + `"}}`, id: "event.data[event.data.a]", err: "no such key: xxx"},
		{event: order, id: "event.data.empty", err: "event.data.empty is empty"},
		{event: order, id: "event.data.none", err: "is null, not a string or a whole number"},
		{event: order, id: "event.data.item", err: "is an object, not a string"},
		{event: order, id: "event.data.item.price", err: "is 1.50, not a string"},
		{event: order, id: "double(event.data.big)", err: "not a string or a whole number"},
		{event: order, id: "string(event.data.huge)", err: "does not fit into 64 bits"},
		{event: `{"data":"\ud800"}`, id: "event.data", err: "not valid UTF-8"},
		{event: order, id: "1", input: "{1: 2}", err: "JSON has only strings as keys"},
		{event: order, id: "1", input: "1.0 / 0.0", err: "input: 1.0 / 0.0"},
		{event: order, id: "1", input: costly, err: "cost limit exceeded"},
		{event: order, id: "1", input: fmt.Sprintf(tenTimes, fmt.Sprintf(tenTimes, fmt.Sprintf(tenTimes, fmt.Sprintf(tenTimes, "event")))), err: "larger than 1 MiB"},
	} {
		s, err := startingWith(tt.id, tt.input)
		require.NoError(t, err)
		var id string
		var input []byte
		// In real time, a busy machine would reach the evaluation's timeout before its cost limit.
		synctest.Test(t, func(t *testing.T) {
			id, input, err = delivered(t, "t", "", tt.event, false).arguments(t.Context(), &s.RouteTable[0])
		})
		if tt.err != "" {
			require.ErrorIs(t, err, errExpression, tt)
			require.ErrorContains(t, err, tt.err)
			require.Less(t, len(err.Error()), 600, "the error goes to the log")
			continue
		}
		require.NoError(t, err, tt)
		require.Equal(t, tt.want, id+" "+string(input))
	}
}

func FuzzArguments(f *testing.F) {
	f.Add(`{"data":{"a":1e3}}`, "event.data.a", `{"x": event.data}`, false)
	f.Add(` [1]`, "event.data[0]", "event", true)
	f.Fuzz(func(t *testing.T, data, id, input string, raw bool) {
		s, err := startingWith(id, input)
		if err != nil {
			return
		}
		gotID, gotInput, err := delivered(t, "t", "", data, raw).arguments(t.Context(), &s.RouteTable[0])
		if err == nil {
			require.NotEmpty(t, gotID)
			require.True(t, gotInput == nil || json.Valid(gotInput), "%q", gotInput)
		}
	})
}

func TestKeysOfEvents(t *testing.T) {
	const cloud = `{"specversion":"1.0","source":"a","id":"1"}`
	key := func(topic, id, data string, raw bool) string { return delivered(t, topic, id, data, raw).key() }
	require.Equal(t, "d6f851bd-76f5-57cf-80d4-149768900b36", key("t", "m1", cloud, false), "workflows have stored such keys")
	require.Equal(t, key("t", "m1", cloud, false), key("t", "m2", cloud, false))
	for data, raw := range map[string]bool{"x": true, `{"id":"1"}`: false} {
		original := key("t", "m1", data, raw)
		require.Equal(t, original, key("t", "m1", data, raw), "a redelivery of %s", data)
	}
	noID := delivered(t, "t", "", "x", true)
	first := noID.key()
	require.Equal(t, first, noID.key())

	seen := make(map[string]bool)
	for i, k := range []string{
		first, key("t", "", "x", true), key("t", "m1", "x", true), key("t", "m2", "x", true),
		key("t", "m1", cloud, false), key("other", "m1", cloud, false), key("t", "m1", `{"specversion":"1.0","source":"b","id":"1"}`, false),
		key("t", "m1", `{"specversion":"1.0","source":"a","id":"1","type":"shipped"}`, false),
		key("t", "m3", `{"id":"1"}`, false), key("t", "m4", `{"id":"1"}`, false),
	} {
		require.False(t, seen[k], i)
		seen[k] = true
	}
}

func TestFailuresOfTargets(t *testing.T) {
	last := awaitInstance.MaxRetries
	once, always := &resiliency.Policy{MaxRetries: 1}, &resiliency.Policy{MaxRetries: -1}
	for name, tt := range map[string]struct {
		failure
		want action
	}{
		"unavailable":                     {failure{err: events.ErrUnavailable, count: 99, declared: once, deadLetters: true}, waitForApp},
		"a backlog":                       {failure{err: events.ErrBacklog, count: 99, declared: once, deadLetters: true}, waitForApp},
		"no instance yet":                 {failure{err: events.ErrNoInstance, count: last, deadLetters: true, redelivery: broker.Counted}, postpone},
		"beyond the declared retries":     {failure{err: events.ErrNoInstance, count: last, declared: once, deadLetters: true, redelivery: broker.Uncounted}, keep},
		"no instance in the end":          {failure{err: events.ErrNoInstance, count: last + 1, deadLetters: true}, deadLetter},
		"unless more are declared":        {failure{err: events.ErrNoInstance, count: last + 1, declared: always, deadLetters: true}, keep},
		"or there is no place for it":     {failure{err: events.ErrNoInstance, count: last + 1, redelivery: broker.Counted}, postpone},
		"an expression skips retries":     {failure{err: errExpression, count: 1, declared: always, deadLetters: true}, deadLetter},
		"so does a refusal":               {failure{err: events.ErrRefused, count: 1, declared: always, deadLetters: true}, deadLetter},
		"neither is lost without a topic": {failure{err: errExpression, count: 99, redelivery: broker.Counted}, postpone},
	} {
		next, _ := decide(tt.failure)
		require.Equal(t, tt.want, next, name)
	}
	var total time.Duration
	for retry := range last {
		total += awaitInstance.Wait(retry + 1)
	}
	require.Equal(t, 5*time.Minute, total.Round(time.Minute/4), "the docs state this time")
}
