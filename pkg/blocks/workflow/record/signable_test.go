package record

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
)

func TestSignableCheckRefusesWhatWouldFailOnceSigned(t *testing.T) {
	var check SignableCheck
	row := func(id, key string, value []byte) error { return check.Row(refusingChecker{}, id, key, value) }
	start, err := marshalOne(&protos.HistoryEvent{EventType: &protos.HistoryEvent_ExecutionStarted{
		ExecutionStarted: &protos.ExecutionStartedEvent{ParentInstance: &protos.ParentInstanceInfo{}},
	}})
	require.NoError(t, err)
	m := metadata{generation: 1}
	m.spans[history] = span{length: 3, extent: 3}
	require.NoError(t, row("child", "history-000001", start))
	require.NoError(t, row("child", "metadata", m.encode(1)))

	m.firstCreated = 1
	require.ErrorContains(t, row("child", "metadata", m.encode(1)), "continued as new")
	require.NoError(t, row("loop", "metadata", m.encode(1)))
	require.ErrorContains(t, row("loop", "inbox-000000", start), "continued as new")
	m.last = 2
	require.NoError(t, row("child", "metadata", m.encode(1)), "it has ended")

	received, err := marshalOne(&protos.PropagatedHistory{Chunks: []*protos.PropagatedHistoryChunk{{}}})
	require.NoError(t, err)
	require.ErrorContains(t, row("callee", "propagated-history", received), "from its caller")
	require.EqualError(t, row("signed", "sigcert-000000", nil), "certificate")
}
