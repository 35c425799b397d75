package activity

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/failures"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/workers"
	"github.com/hyperdapr/dapr/pkg/runtime/placementclient"
)

// replica is an executor as a dispatcher sees it, in this sidecar or in another one. The dispatcher calls it from many
// goroutines, and never while it holds its lock, because each method may block until ctx ends.
type replica interface {
	// reserve waits for a free slot, which the replica then keeps for keepReserved. The response is yes, or yesForKey if
	// reserveKey must follow, or "" if tasks are to be sent without a reservation. After an error, a slot may be reserved.
	reserve(ctx context.Context, t ticket) (response string, err error)
	// reserveKey adds the permits of an instance's key to a reservation. If the key is at a limit, it returns a refusal
	// instead of waiting, and the slot stays reserved.
	reserveKey(ctx context.Context, t ticket, key string) (*refusal, error)
	// free cancels a reservation, if the replica has it.
	free(ctx context.Context, t ticket)
	// execute runs a task, or joins its run, and waits for the result. slotID is the ID of a ticket, or anySlot. With
	// onlyJoins, it begins no run. It does not change the task.
	//
	// The result is a run of the local executor, which the caller must deliver or leave. It is nil if the replica sends the
	// result to the instance itself. After errNoSlot the task has not run, and after another error it may have.
	execute(ctx context.Context, k key, t *Task, slotID string, onlyJoins bool) (*run, error)
	// withdraw makes execute return errNoSlot, unless a worker has the task. It returns false if the replica does not know
	// the task, or does not respond.
	withdraw(ctx context.Context, k key) bool
}

// replicaAt returns the replica at a host. actorType is the Type of the host's app.
func (d *dispatcher) replicaAt(at placementclient.Host, actorType string) replica {
	if at.Local {
		return localReplica{d.local}
	}
	return &remoteReplica{peers: d.o.Peers, at: at, actorType: actorType, local: d.local}
}

// localReplica calls the executor of this sidecar directly, so no task is encoded.
type localReplica struct{ executor *executor }

func (l localReplica) reserve(ctx context.Context, t ticket) (string, error) {
	return l.executor.reserve(ctx, t, true)
}

func (l localReplica) reserveKey(ctx context.Context, t ticket, key string) (*refusal, error) {
	return l.executor.reserveKey(ctx, t, key)
}

func (l localReplica) free(_ context.Context, t ticket) { l.executor.claim(t).waive() }

func (l localReplica) execute(ctx context.Context, k key, t *Task, slotID string, onlyJoins bool) (*run, error) {
	entry := l.executor.claim(ticket{k.appID, t.name(), slotID})
	entry.key, entry.hasKey = t.Key, true
	entry.onlyJoins = onlyJoins
	return l.executor.execute(ctx, k, t, entry)
}

func (l localReplica) withdraw(_ context.Context, k key) bool { return l.executor.stopWaiting(k) }

// remoteReplica calls another sidecar, where executor.serve handles the calls.
type remoteReplica struct {
	peers     Peers
	at        placementclient.Host
	actorType string
	// local keeps the results.
	local *executor
}

func (r *remoteReplica) slotCall(method string, t ticket) host.Call {
	call := callOf(host.Actor{Type: r.actorType, ID: slotActor}, key{}, method, []byte(t.name))
	call.Request.Header.Set(slotHeader, t.id)
	return call
}

func (r *remoteReplica) taskCall(k key, method string, body []byte) host.Call {
	return callOf(host.Actor{Type: r.actorType, ID: k.actorID()}, k, method, body)
}

func (r *remoteReplica) reserve(ctx context.Context, t ticket) (string, error) {
	call := r.slotCall(findMethod, t)
	setKey(call, "")
	response, err := r.peers.CallAt(ctx, r.at, call)
	if failures.PermanentFromReplica(err) { // The tasks go without a reservation, and fail with the same refusal.
		return "", nil
	}
	if err != nil {
		return "", err
	}
	return string(response.Data), nil
}

func (r *remoteReplica) reserveKey(ctx context.Context, t ticket, key string) (refused *refusal, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	call := r.slotCall(reserveKeyMethod, t)
	setKey(call, key)
	response, err := r.peers.CallAt(ctx, r.at, call)
	if err == nil {
		err = json.Unmarshal(response.Data, &refused)
	}
	return refused, err
}

func (r *remoteReplica) free(ctx context.Context, t ticket) {
	ctx, cancel := context.WithTimeout(ctx, keepReserved)
	defer cancel()
	_, _ = r.peers.CallAt(ctx, r.at, r.slotCall(freeMethod, t)) // after an error, the reservation expires
}

func (r *remoteReplica) execute(ctx context.Context, k key, t *Task, slotID string, onlyJoins bool) (*run, error) {
	body, err := t.encode()
	if err != nil {
		return nil, err
	}
	call := r.taskCall(k, executeMethod, body)
	call.Request.Header.Set(slotHeader, slotID)
	call.Request.Header.Set(parksHeader, yes)
	setKey(call, t.Key)
	if r.local.o.Failures().RepeatsAnyError(t.name()) {
		call.Request.Header.Set(repeatableHeader, yes)
	}
	if onlyJoins {
		// The withdrawal may arrive first and end the run that this call is to join.
		call.Request.Header.Set(withdrawHeader, yes)
	}
	response, err := r.peers.CallAt(ctx, r.at, call)
	if err == nil && response.Status == int(codes.PermissionDenied) {
		return nil, status.Error(codes.PermissionDenied, response.Message)
	}
	if err == nil && response.Status == int(codes.ResourceExhausted) {
		return nil, errNoSlot
	}
	if err == nil && response.Status == int(codes.FailedPrecondition) {
		return nil, fmt.Errorf("%w %s", workers.ErrUnregistered, t.name())
	}
	if err != nil || len(response.Data) == 0 { // a sidecar of Dapr only acknowledges, and sends the result to the instance
		return nil, err
	}
	result := new(protos.HistoryEvent)
	if err := proto.Unmarshal(response.Data, result); err != nil {
		return nil, fmt.Errorf("read the result from %s: %w", r.at.Address, err)
	}
	return r.local.keep(k, result), nil
}

func (r *remoteReplica) withdraw(ctx context.Context, k key) bool {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	call := r.taskCall(k, findMethod, nil)
	call.Request.Header.Set(withdrawHeader, yes)
	response, err := r.peers.CallAt(ctx, r.at, call)
	return err == nil && string(response.Data) == yes
}
