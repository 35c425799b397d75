package replay_test

import (
	"fmt"
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/hyperdapr/dapr/pkg/history/replay"
)

func TestAChangedWaitIsAMismatch(t *testing.T) {
	const renamed = "step 1 of w was a wait for the event a, and is now a wait for the event "
	for name, c := range map[string]struct {
		id             int
		was, now, want string
	}{
		"1.17":                   {1, `name:"a"`, `name:"b"`, renamed + "b"},
		"another case":           {1, `name:"a"`, `name:"A"`, renamed + "A"},
		"together with upgrade":  {1, `name:"a"`, `name:"b" externalEvent{name:"b"}`, renamed + "b"},
		"only an upgrade":        {1, `name:"a"`, `name:"a" externalEvent{name:"a"}`, ""},
		"upgrade from no names":  {1, ``, `name:"a"`, ""},
		"a renamed sleep":        {0, `name:"a"`, `name:"b"`, ""},
		"a sleep after a wait":   {1, `name:"a" createTimer{}`, `name:"b" createTimer{}`, ""},
		"a sleep before a wait":  {1, `externalEvent{name:"a"}`, `fireAt{seconds:9} createTimer{}`, "step 1 of w was a wait for the event a, and is now a timer"},
		"that sleep removed":     {1, `fireAt{seconds:9} createTimer{}`, `externalEvent{name:"a"}`, "step 1 of w was a timer, and is now a wait for the event a"},
		"a sleep becomes a wait": {1, `fireAt{seconds:9} createTimer{}`, `fireAt{seconds:9} externalEvent{name:"a"}`, ""},
		"a wait becomes a sleep": {1, `fireAt{seconds:9} externalEvent{name:"a"}`, `fireAt{seconds:9} createTimer{}`, ""},
		"upgrade to origins":     {1, ``, `externalEvent{name:"a"}`, ""},
		"downgrade from origins": {1, `externalEvent{name:"a"}`, ``, ""},
		"another case in Python": {1, `externalEvent{name:"a"}`, `externalEvent{name:"A"}`, ""},
	} {
		var req protos.WorkflowRequest
		var res protos.WorkflowResponse
		require.NoError(t, prototext.Unmarshal(fmt.Appendf(nil, `pastEvents:[{executionStarted{name:"w"}}, {eventId:%d timerCreated{%s}}]`, c.id, c.was), &req))
		require.NoError(t, prototext.Unmarshal(fmt.Appendf(nil, `actions{id:%d createTimer{%s}}`, c.id, c.now), &res))
		got := ""
		if m := replay.Checkpoints(req.GetPastEvents())[0].Compare(&res); m != nil {
			got = m.String()
		}
		assert.Equal(t, c.want, got, name)
	}
}

func TestAPassedSleepMayBecomeAWait(t *testing.T) {
	const sleep, fired, next = `{executionStarted{name:"w"}}, {eventId:1 timerCreated{createTimer{}}}`, `, {timerFired{timerId:1}}`, `, {eventId:2 taskScheduled{name:"pay"}}`
	for history, fits := range map[string]bool{
		sleep + fired + next: true,
		sleep + fired:        false, // A removed sleep would end the wait after it.
		sleep + next + fired: false,
		sleep + `, {timerFired{timerId:7}}` + next: false,
	} {
		var req protos.WorkflowRequest
		var res protos.WorkflowResponse
		require.NoError(t, prototext.Unmarshal([]byte("pastEvents:["+history+"]"), &req))
		require.NoError(t, prototext.Unmarshal([]byte(`actions:[{id:1 createTimer{fireAt{seconds:9} externalEvent{name:"skip"}}}, {id:2 scheduleTask{name:"pay"}}]`), &res))
		assert.Equal(t, fits, replay.Checkpoints(req.GetPastEvents())[0].Compare(&res) == nil, history)
	}
}
