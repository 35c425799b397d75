package runqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/runtime/actor/host"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// The methods of a queue's actor. Each takes a request in JSON, may be repeated, and also fills the free slots. The
// response is "true" if the method is methodJoin and the member has a slot.
const (
	methodJoin    = "Join"
	methodHold    = "Hold"
	methodLeave   = "Leave"
	methodAdvance = "Advance"
)

// request is a call of a queue.
type request struct {
	Queue  Name   `json:"queue"`
	Member Member `json:"member"`

	method string
	// holds is set before result gets its one value.
	holds  bool
	result chan error
}

// Join adds an instance whose committed ticket awaits the queue, and reports whether the instance has a slot. If it has
// none, Options.Admit follows. As for Hold and Leave, all errors are temporary.
func (q *Queues) Join(ctx context.Context, name Name, m Member) (bool, error) {
	return q.call(ctx, methodJoin, name, m)
}

// Hold makes sure that a queue counts an instance which has passed it.
func (q *Queues) Hold(ctx context.Context, name Name, m Member) error {
	_, err := q.call(ctx, methodHold, name, m)
	return err
}

// Leave removes an instance whose end is committed.
func (q *Queues) Leave(ctx context.Context, name Name, m Member) error {
	_, err := q.call(ctx, methodLeave, name, m)
	return err
}

// Purged removes an instance that cannot repeat the call, because its record is deleted. After a failure, a review frees
// its slot. Without hasOwner, this sidecar writes the queue, which is safe because all writes are conditional.
func (q *Queues) Purged(ctx context.Context, name Name, m Member, hasOwner bool) {
	var err error
	if hasOwner {
		err = q.Leave(ctx, name, m)
	} else {
		_, err = q.submit(ctx, &request{Queue: name, Member: m, method: methodLeave})
	}
	if err != nil {
		q.o.Recovery.ReviewQueue(name.actorID(), 0)
	}
}

func (q *Queues) call(ctx context.Context, method string, name Name, m Member) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	data, err := json.Marshal(request{Queue: name, Member: m})
	if err != nil {
		return false, err
	}
	res, err := q.o.Actors.Call(ctx, host.Call{
		Actor:   host.Actor{Type: q.o.ActorType, ID: name.actorID()},
		Request: &app.Request{Verb: http.MethodPost, Path: method, Header: make(http.Header), Data: data, ContentLength: int64(len(data))},
	})
	if err != nil {
		// The cause is not wrapped, because the engine would take some for permanent, and give the message up.
		return false, errors.New("update " + name.String() + ": " + err.Error())
	}
	return strconv.ParseBool(string(res.Data))
}

// Serve runs a call of a queue's actor. The caller has checked that the call comes from a replica of the app.
func (q *Queues) Serve(ctx context.Context, c *host.Call) (*app.Response, error) {
	r := &request{method: c.Request.Path}
	err := json.Unmarshal(c.Request.Data, r)
	known := slices.Contains([]string{methodJoin, methodHold, methodLeave, methodAdvance}, r.method)
	if err != nil || !known || r.Queue.actorID() != c.ID {
		return nil, fmt.Errorf("%w: the queue does not understand the call %.100q: upgrade this sidecar", host.ErrInvalid, r.method)
	}
	if r.method == methodLeave && r.Queue != directory {
		// A restore of the store may have undone the end of the instance while this call was being repeated.
		ticket, err := q.o.Records.ActiveTicket(ctx, r.Member.ID)
		if err != nil {
			return nil, err
		}
		if belongs(ticket, r.Queue, r.Member) {
			r.method = methodAdvance
		}
	}
	holds, err := q.submit(ctx, r)
	if err != nil {
		return nil, err
	}
	return &app.Response{Status: http.StatusOK, Data: strconv.AppendBool(nil, holds)}, nil
}
