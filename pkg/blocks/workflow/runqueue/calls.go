package runqueue

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/hyperdapr/dapr/pkg/blocks/actor/host"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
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
	Queue  Name         `json:"queue"`
	Member lanes.Member `json:"member"`

	method string
	// holds says whether a joining member has a slot. Read it only after receiving from result.
	holds  bool
	result chan error
}

// Join adds an instance to a queue, and reports whether the instance has a slot. If not, Options.Admit is called when it
// gets one. The instance's ticket must be committed first, or a review would take the slot away. Every error of Join,
// Hold and Leave can be retried.
func (q *Queues) Join(ctx context.Context, name Name, m lanes.Member) (bool, error) {
	return q.call(ctx, methodJoin, name, m)
}

// Hold gives a slot to an instance that is already past the queue, even above the limit, as is needed after the queue's
// rows were lost.
func (q *Queues) Hold(ctx context.Context, name Name, m lanes.Member) error {
	_, err := q.call(ctx, methodHold, name, m)
	return err
}

// Leave removes an instance from a queue and frees its slot. The end of the instance must be committed first.
func (q *Queues) Leave(ctx context.Context, name Name, m lanes.Member) error {
	_, err := q.call(ctx, methodLeave, name, m)
	return err
}

// Purged removes a purged instance from a queue. The instance cannot retry, so after a failure a review frees its slot.
// If no sidecar hosts the queue (hasOwner is false), this sidecar writes the rows itself, which the ETag check makes
// safe.
func (q *Queues) Purged(ctx context.Context, name Name, m lanes.Member, hasOwner bool) {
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

func (q *Queues) call(ctx context.Context, method string, name Name, m lanes.Member) (bool, error) {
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
		// The cause is deliberately not wrapped. The engine treats some causes as permanent, and would stop retrying the
		// call.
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
	var holds bool
	if r.method == methodLeave && r.Queue != directory {
		err = q.followRecord(ctx, r.Queue, r.Member)
	} else {
		holds, err = q.submit(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	return &app.Response{Status: http.StatusOK, Data: strconv.AppendBool(nil, holds)}, nil
}

// followRecord removes a member, unless a restore of the store has undone the end of its instance. The restore can come
// between the read of the record and the commit, so followRecord repeats both until the queue agrees with the record.
// Otherwise a restored instance would run uncounted, or wait for ever.
func (q *Queues) followRecord(ctx context.Context, name Name, m lanes.Member) error {
	for applied := ""; ; {
		ticket, err := q.o.Records.ActiveTicket(ctx, m.ID)
		if err != nil {
			return err
		}
		method := methodHold
		switch {
		case !belongs(ticket, name, m):
			method = methodLeave
		case ticket.Awaits == name.Gate:
			method = methodJoin
		}
		if method == applied {
			return nil
		}
		holds, err := q.submit(ctx, &request{Queue: name, Member: m, method: method})
		if err != nil {
			return err
		}
		if holds { // The instance has not sent this join, so no response tells it of its slot.
			q.o.Recovery.ReviewQueue(name.actorID(), 0)
		}
		applied = method
	}
}
