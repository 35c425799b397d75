package engine

import (
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/runtime/admission"
	"github.com/hyperdapr/dapr/pkg/runtime/app"
	"github.com/hyperdapr/dapr/pkg/runtime/memory/budget"
)

const (
	// While maxAtStore instances read or write, no further one is loaded, except that each source may always have
	// atStorePerSource. So the engine's calls wait in the store's queue for much less than recovery.CommitTimeout.
	maxAtStore       = 128
	atStorePerSource = 16
)

// source says where a request comes from, which decides when its instance is loaded.
type source string

const (
	// fromBegunWork is for what follows from accepted work, such as results and children. It comes first.
	fromBegunWork source = ""
	fromClient    source = "client"
	fromDelivery  source = "delivery"
	fromReminder  source = "reminder"
	// fromUpkeep is for recovery and retention. Their calls have timeouts, so they must not wait behind a burst of timers.
	fromUpkeep source = "upkeep"
)

func (s source) class() budget.Class {
	return budget.Class{Name: string(s), Urgent: s == fromBegunWork}
}

// source returns where a start, a signal or a purge comes from.
func (x expectation) source() source {
	switch {
	case x.nested || x.parent != "":
		return fromBegunWork
	case x.execution != "":
		return fromUpkeep
	}
	return fromClient
}

// intake slows the loads of instances down to what the store carries. An instance holds a permit only while its
// goroutine works, and not while it waits for a worker or another instance. It is safe for concurrent use.
type intake struct {
	permits *budget.Budget
	load    *admission.Load
}

var errBusy = &admission.BusyError{
	Reason: "too many workflow instances wait for the state store: try again later, raise the size of the store's connection pool, or add a replica",
}

// enter waits until the instance of a request may be loaded. The error is errBusy, or that of ctx.
func (i *intake) enter(ctx context.Context, id string, r *request) (*budget.Permit, error) {
	if r.source != fromClient && r.source != fromDelivery {
		return i.permits.Acquire(ctx, r.source.class(), id, 1)
	}
	const target = "workflow instances"
	size := int64(r.size) + admission.RequestOverhead
	defer i.load.Memory().Count(target, -size)
	if fits := i.load.Memory().Count(target, size); !fits && i.permits.Waiting(r.source.class()) > 0 {
		return nil, errBusy
	}
	limited, cancel := context.WithTimeoutCause(ctx, admission.MaxWait, errBusy)
	defer cancel()
	return i.permits.Acquire(limited, r.source.class(), id, 1)
}

// errOfResponse returns the error for an owner's refusal, which has only a code and a message on the wire.
func errOfResponse(resp *app.Response) error {
	code := codes.Code(resp.Status)
	if reason, busy := strings.CutPrefix(resp.Message, fmt.Sprintf("%v: ", admission.ErrBusy)); busy && code == codes.ResourceExhausted {
		return &admission.BusyError{Reason: reason}
	}
	return status.Error(code, resp.Message)
}
