package activity

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// The methods of Type.
const (
	// executeMethod takes an ActivityInvocation, as in Dapr, and responds with the event of the result.
	executeMethod = "Execute"
	// findMethod responds with yes if the sidecar runs the task, or has its result. With a slotHeader, it reserves a slot
	// instead, for the activity that the body names: an older sidecar then says no, like one that gives no slots.
	findMethod = "Find"
	// reserveKeyMethod adds the limits of the key in keyHeader to a reservation, and responds with a *refusal as JSON.
	reserveKeyMethod = "ReserveKey"
	// freeMethod gives back the slot that findMethod has reserved.
	freeMethod = "FreeSlot"
	// These take the response of a worker, and respond with yes if the sidecar has waited for it.
	completeActivityMethod, completeWorkflowMethod = "CompleteActivityTask", "CompleteWorkflowTask"

	yes = "yes"
	// yesForKey grants a reservation that needs reserveKeyMethod. Only a call with a keyHeader gets it.
	yesForKey = "yes, for a key"
	// keyHeader has the quoted key of a task's instance. Older sidecars neither send nor read it.
	keyHeader = "Dapr-Workflow-Key"
	// executionHeader has the quoted execution ID of a task.
	executionHeader = "Dapr-Workflow-Execution"
	// attemptHeader has Task.Attempt, unless that is 0. Older sidecars ignore it, whereas they parse the actor's ID.
	attemptHeader = "Dapr-Workflow-Attempt"
	// slotHeader has the ID that the caller gives a reservation, or anySlot. With it, executeMethod may decline the task
	// with the status ResourceExhausted. Older sidecars neither send nor read it.
	slotHeader, anySlot = "Dapr-Workflow-Slot", "any"
	// withdrawHeader makes findMethod also decline the task if that waits for a slot. With it, executeMethod only joins a
	// run, and declines a task that has none. Older sidecars ignore it.
	withdrawHeader = "Dapr-Workflow-Withdraw"
	// repeatableHeader says that the caller's activityRetries allow any repetition of the task. Another app does not know
	// those settings, so its overload repeats only such a task. Older sidecars neither send nor read it.
	repeatableHeader = "Dapr-Workflow-Repeatable"
	// parksHeader says that the caller takes the status FailedPrecondition for workers.ErrUnregistered. An older sidecar would
	// take that response for an acknowledgment.
	parksHeader = "Dapr-Workflow-Parks"
)

// slotActor is the actor of the calls about slots. It has the form that older sidecars expect of findMethod.
const slotActor = "slot::0::0"

// askTimeout limits a short call of another replica.
const askTimeout = 10 * time.Second

func callOf(actor host.Actor, k key, method string, body []byte) host.Call {
	// Quoting keeps an empty or unusual ID apart from a missing header.
	header := http.Header{executionHeader: {strconv.QuoteToASCII(k.executionID)}}
	if k.attempt > 0 {
		header.Set(attemptHeader, strconv.Itoa(int(k.attempt)))
	}
	return host.Call{Actor: actor, Request: &app.Request{Verb: http.MethodPost, Path: method, Header: header, Data: body}}
}

// keyOf returns the task that a call names. For example, the actor "order-1::7::2" is task 7 in generation 2 of the
// instance "order-1", in the caller's app.
func keyOf(c *host.Call) (key, error) {
	execution, err := strconv.Unquote(c.Request.Header.Get(executionHeader))
	if err != nil {
		// Such a caller would not send the activity again after a failure, and nothing here is stored.
		return key{}, host.Permanent(errors.New("a workflow on a sidecar of Dapr cannot call the activities of this sidecar: move the calling app to this runtime too"))
	}
	rest, generationText := cutLast(c.ID)
	instanceID, taskText := cutLast(rest)
	task, taskErr := strconv.ParseInt(taskText, 10, 32)
	generation, generationErr := strconv.ParseUint(generationText, 10, 64)
	attempt, attemptErr := strconv.ParseInt(cmp.Or(c.Request.Header.Get(attemptHeader), "0"), 10, 32)
	if cmp.Or(taskErr, generationErr, attemptErr) == nil && c.Caller.AppID != "" {
		return key{c.Caller.AppID, instanceID, execution, generation, int32(task), int32(attempt)}, nil
	}
	return key{}, fmt.Errorf("%w: an activity needs the caller's app ID, and an ID of the form INSTANCE::TASK::GENERATION", host.ErrInvalid)
}

// cutLast cuts an actor's id at its last separator, because the id of an instance may end with a colon. after is empty
// if there is none.
func cutLast(id string) (before, after string) {
	if i := strings.LastIndex(id, "::"); i >= 0 {
		return id[:i], id[i+len("::"):]
	}
	return id, ""
}

// ticketOf returns the reservation that a call of findMethod or freeMethod names.
func ticketOf(c *host.Call) ticket {
	return ticket{c.Caller.AppID, string(c.Request.Data), c.Request.Header.Get(slotHeader)}
}

func setKey(call host.Call, key string) {
	call.Request.Header.Set(keyHeader, strconv.QuoteToASCII(key))
}

// keyIn returns the key of a call. It reports false for the call of an older sidecar, which knows no keys.
func keyIn(c *host.Call) (key string, ok bool) {
	key, err := strconv.Unquote(c.Request.Header.Get(keyHeader))
	return boundedKey(key), err == nil
}

func yesOrNo(found bool) *app.Response {
	if found {
		return &app.Response{Status: http.StatusOK, Data: []byte(yes)}
	}
	return &app.Response{Status: http.StatusOK}
}

// ask calls all other replicas concurrently, and returns the first replica that responds with yes. An error counts as no.
// silent is the error of a replica that has not responded at all, or nil.
func (env *environment) ask(ctx context.Context, actorType string, call func() host.Call) (at placementclient.Host, found bool, silent error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	replicas, silent := env.o.Placement.Hosts(ctx, actorType)
	replicas = slices.DeleteFunc(replicas, func(h placementclient.Host) bool { return h.Local })
	type reply struct {
		from placementclient.Host
		yes  bool
		err  error
	}
	replies := make(chan reply, len(replicas))
	for _, other := range replicas {
		go func() {
			response, err := env.o.Peers.CallAt(ctx, other, call())
			replies <- reply{other, err == nil && string(response.Data) == yes, err}
		}()
	}
	for range replicas {
		switch got := <-replies; {
		case got.yes:
			return got.from, true, nil
		case errors.Is(got.err, host.ErrNotRun), errors.Is(got.err, host.ErrCutOff), got.err != nil && ctx.Err() != nil:
			silent = got.err
		}
	}
	return at, false, silent
}
