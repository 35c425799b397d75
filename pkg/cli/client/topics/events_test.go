package topics

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

func TestAnEventGetsTheLatestFailureOfAnyReplica(t *testing.T) {
	early, late := &topicapi.Failure{Attempts: 1, Time: time.Unix(1, 0)}, &topicapi.Failure{Attempts: 2, Time: time.Unix(2, 0)}
	events := []topicapi.Event{{Position: "1", Failure: early}, {Position: "2", Failure: late}, {Position: "3"}, {Position: "4"}}
	mergeFailures(events, []topicapi.Page{
		{}, // This replica has not responded.
		{Events: []topicapi.Event{{Position: "1", Failure: late}, {Position: "2", Failure: early}, {Position: "3", Failure: late}, {Position: "5", Failure: late}}},
	})
	require.Equal(t, []topicapi.Event{{Position: "1", Failure: late}, {Position: "2", Failure: late}, {Position: "3", Failure: late}, {Position: "4"}}, events)
}
