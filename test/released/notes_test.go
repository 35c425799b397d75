//go:build linux

package released

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// notesFile has the recoveryState of each app of a fixture, as the released scheduler has responded.
const notesFile = "notes.json"

// recoveryState is what a scheduler reads from its notes when the sidecar of an app connects.
type recoveryState struct {
	// Created is when the scheduler's data was created. It is zero for data without notes.
	Created time.Time
	// Recovered says that the app has restored its timers since then.
	Recovered bool
}

func (m *machine) dialScheduler(port string) *grpc.ClientConn {
	conn, err := flows.Dial("127.0.0.1:" + port)
	require.NoError(m.t, err)
	m.t.Cleanup(func() { conn.Close() })
	return conn
}

func (m *machine) dialLocalScheduler() *grpc.ClientConn {
	neverStart := func(context.Context) error { return errors.New("the local service does not run") }
	conn, err := localservice.Dial(m.path(".dapr/data/local"), localservice.Scheduler, neverStart)
	require.NoError(m.t, err)
	m.t.Cleanup(func() { conn.Close() })
	return conn
}

// recoveryOf sends the request of a released sidecar, which is JSON in a BytesValue.
func (m *machine) recoveryOf(appID string, scheduler *grpc.ClientConn) (state recoveryState) {
	request := wrapperspb.Bytes(fmt.Appendf(nil, `{"namespace":"default","appID":%q}`, appID))
	var response wrapperspb.BytesValue
	eventually.NoError(m.t, eventually.Limit, func() error { // a scheduler responds once it leads
		return scheduler.Invoke(m.t.Context(), "/dapr.scheduler.recovery.v1.Recovery/Check", request, &response)
	})
	require.NoError(m.t, json.Unmarshal(response.GetValue(), &state))
	return state
}

// writeNotes waits until the scheduler of each app has a note about it, and writes notesFile.
func (m *machine) writeNotes(schedulers map[string]*grpc.ClientConn) {
	states := make(map[string]recoveryState)
	for appID, scheduler := range schedulers {
		eventually.True(m.t, func() bool { return m.recoveryOf(appID, scheduler).Recovered }, "the scheduler has a note about %s", appID)
		states[appID] = m.recoveryOf(appID, scheduler)
		require.NotZero(m.t, states[appID].Created)
	}
	text, err := json.MarshalIndent(states, "", " ")
	require.NoError(m.t, err)
	m.write(notesFile, string(text))
}

// checkNotes checks that a scheduler takes the data of a fixture neither for new nor for lost. The app's sidecar must
// not run, because it would recover and write its note again.
func (m *machine) checkNotes(appID string, scheduler *grpc.ClientConn) {
	var released map[string]recoveryState
	text, err := os.ReadFile(m.path(notesFile))
	if !errors.Is(err, fs.ErrNotExist) { // the oldest data has no notes, and must not get any
		require.NoError(m.t, err)
		require.NoError(m.t, json.Unmarshal(text, &released))
	}
	assert.Equal(m.t, released[appID], m.recoveryOf(appID, scheduler), "the scheduler's notes about %s", appID)
}
