package delayedevent_test

import (
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/hyperdapr/dapr/pkg/protocol/delayedevent"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var now = time.Date(2030, 1, 1, 12, 0, 0, 0, time.UTC)

type metadata = map[string]string

func TestParse(t *testing.T) {
	for _, c := range []struct {
		given metadata
		want  delayedevent.Request
		err   string
	}{
		{given: metadata{"ttlInSeconds": "1", "deliverCancel": "false"}},
		{given: metadata{"DELIVERAFTER": "PT1H", "deliverkey": "k"}, want: delayedevent.Request{Due: now.Add(time.Hour), Key: "k"}},
		{given: metadata{"deliverAfter": "1ns"}, want: delayedevent.Request{Due: now.Add(time.Microsecond)}},
		{given: metadata{"deliverAfter": "-1h"}, want: delayedevent.Request{Due: now}},
		{given: metadata{"deliverAt": "0001-01-01T00:00:00Z"}, want: delayedevent.Request{Due: now}},
		{given: metadata{"deliverAt": "2030-01-01T15:00:00 02:00"}, want: delayedevent.Request{Due: now.Add(time.Hour)}},
		{given: metadata{"deliverCancel": "True", "deliverKey": "k"}, want: delayedevent.Request{Key: "k", Cancel: true}},
		{given: metadata{"deliverAfter": ""}, err: "not a duration"},
		{given: metadata{"deliverAfter": "5"}, err: "not a duration"},
		{given: metadata{"deliverAfter": "P3700D"}, err: "more than 10 years"},
		{given: metadata{"deliverAt": "2030-01-01T15:00:00"}, err: "with its zone"},
		{given: metadata{"deliverAt": "2030-01-01T15:00:00Z", "deliverAfter": "1s"}, err: "both given"},
		{given: metadata{"deliverAfter": "1s", "deliverafter": "2s"}, err: "given twice"},
		{given: metadata{"deliverKey": "k"}, err: "deliverKey needs"},
		{given: metadata{"deliverKey": "", "deliverAfter": "1s"}, err: "1 to 1024 bytes"},
		{given: metadata{"deliverKey": strings.Repeat("k", 1025), "deliverAfter": "1s"}, err: "1 to 1024 bytes"},
		{given: metadata{"deliverCancel": "true"}, err: "needs the deliverKey"},
		{given: metadata{"deliverCancel": "yes", "deliverKey": "k"}, err: "true or false"},
		{given: metadata{"deliverCancel": "true", "deliverKey": "k", "deliverAfter": "1s"}, err: "publishes nothing"},
	} {
		got, err := delayedevent.Parse(c.given, now)
		if c.err != "" {
			require.ErrorContains(t, err, c.err, c.given)
			continue
		}
		require.NoError(t, err, c.given)
		require.Equal(t, c.want, got, c.given)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("deliverAfter", "1h")
	f.Add("deliverat", "2031-01-01t00:00:00.0000001z")
	f.Fuzz(func(t *testing.T, name, value string) {
		r, err := delayedevent.Parse(metadata{name: value, "deliverKey": "k"}, now)
		if err == nil && !r.Cancel {
			require.WithinRange(t, r.Due, now, now.AddDate(10, 0, 0))
		}
	})
}

var store = delayedevent.Store{Namespace: "default", AppID: "shop"}

// FuzzStoredEvent checks that every event has a valid reminder of its own, from which it returns unchanged.
func FuzzStoredEvent(f *testing.F) {
	f.Add("a/b|c%2F\\#?\u0085", "..", "%2E%2E", []byte("\n\xff"))
	f.Add("t", strings.Repeat("ü", 500), strings.Repeat("ü", 501), []byte{})
	f.Add("t", "a/b", "a%2Fb", []byte("x"))
	f.Fuzz(func(t *testing.T, topic, key, other string, data []byte) {
		if !utf8.ValidString(topic) || len(topic) > 100 || delayedevent.CheckKey(key) != nil || delayedevent.CheckKey(other) != nil || key == other {
			return
		}
		e := delayedevent.Event{PubSub: "p/s", Topic: topic, Key: key, Due: now, Data: data}
		req, err := store.Request(&e)
		require.NoError(t, err)
		stored := schedulerapi.KeyOf(req.GetName(), req.GetMetadata())
		require.True(t, delayedevent.Is(stored))
		gotPubSub, gotTopic := delayedevent.TopicOf(stored.ActorID)
		require.Equal(t, []string{e.PubSub, topic}, []string{gotPubSub, gotTopic})
		got, err := delayedevent.Decode(req.GetJob().GetData())
		require.NoError(t, err)
		require.Equal(t, []string{key, topic, string(data)}, []string{got.Key, got.Topic, string(got.Data)})

		e.Key = other
		second, err := store.Request(&e)
		require.NoError(t, err)
		require.NotEqual(t, req.GetName(), second.GetName())
	})
}

func TestStoredForm(t *testing.T) {
	const stored = `{"version":1,"pubsub":"p","topic":"a/b","key":"k?","due":"2030-01-01T12:00:00Z","contentType":"text/plain","metadata":{"partitionKey":"1"}}` + "\ndata"
	e, err := delayedevent.Decode(&anypb.Any{Value: []byte(stored)})
	require.NoError(t, err)
	req, err := store.Request(e)
	require.NoError(t, err)
	require.Equal(t,
		[]string{"actorreminder||default||dapr.internal.default.shop.delayed||p/a%2Fb||k%3F", stored},
		[]string{schedulerapi.KeyOf(req.GetName(), req.GetMetadata()).String(), string(req.GetJob().GetData().GetValue())})

	_, err = delayedevent.Decode(&anypb.Any{Value: []byte(`{"version":2,"due":5}` + "\n")})
	require.ErrorContains(t, err, "later release")
	_, err = delayedevent.Decode(nil)
	require.ErrorContains(t, err, "damaged")

	_, err = store.Request(&delayedevent.Event{Key: "k", Data: make([]byte, schedulerapi.MaxJobSize)})
	require.ErrorContains(t, err, "the scheduler's limit is 16777216")
	_, err = store.Request(&delayedevent.Event{Key: "k", Topic: strings.Repeat("t", 500)})
	require.ErrorContains(t, err, "limit of 512 characters")
}
