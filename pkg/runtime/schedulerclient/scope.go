package schedulerclient

import (
	"context"
	"errors"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/goroutine"
)

var errNoScope = errors.New("the state store for actors has not responded yet")

// A scope is part of each actor type in the scheduler, so that the reminders of two scopes have different keys and
// different streams. The rest of the sidecar never sees it.
type scope string

func (s scope) add(actorType string) string { return schedulerapi.AddScope(actorType, string(s)) }

func (s scope) remove(actorType string) string { return strings.Replace(actorType, string(s), "", 1) }

// RenewScope makes the client call Options.Scope again, because the actor store has been replaced.
func (c *Client) RenewScope() {
	if c.o.Scope != nil {
		c.change(func() {
			c.noScope = errNoScope
			goroutine.Wake(c.scopeStale)
		})
	}
}

// followScope finds the scope once reminders are needed, and after each RenewScope, until ctx ends.
func (c *Client) followScope(ctx context.Context) {
	for next := c.scopeWanted; ; next = c.scopeStale {
		select {
		case <-next:
			c.findScope(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// findScope calls Options.Scope until that succeeds, can never succeed, or ctx ends.
func (c *Client) findScope(ctx context.Context) {
	delays := backoff.Doubling{First: 10 * time.Millisecond, Longest: time.Second, Jitter: true}
	for {
		name, err := c.o.Scope(ctx)
		c.change(func() {
			if len(c.scopeStale) == 0 { // otherwise the result may be that of the replaced store
				c.scope, c.noScope = scope(name), err
			}
		})
		if status.Code(err) == codes.DataLoss {
			c.o.Log.Error("reminders and workflows do not work", "error", status.Convert(err).Message())
			return
		}
		if err == nil || delays.Wait(ctx) != nil {
			return
		}
	}
}

// currentScope returns an error with the code Unavailable until the scope is known, or DataLoss if it never will be.
func (c *Client) currentScope() (scope, error) {
	c.wantScope()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.noScope != nil && status.Code(c.noScope) != codes.DataLoss {
		return "", status.Error(codes.Unavailable, c.noScope.Error())
	}
	return c.scope, c.noScope
}

// scopedConn adds the scope to every request about reminders.
type scopedConn struct {
	grpc.ClientConnInterface
	client *Client
}

type request interface {
	proto.Message
	GetMetadata() *schedulerv1.JobMetadata
}

func (c scopedConn) hasScope(actor *schedulerv1.TargetActorReminder) bool {
	return actor != nil && actor.GetType() != c.client.delayedType()
}

// Invoke implements grpc.ClientConnInterface.
func (c scopedConn) Invoke(ctx context.Context, method string, message, response any, options ...grpc.CallOption) error {
	if req, ok := message.(request); ok && c.hasScope(req.GetMetadata().GetTarget().GetActor()) {
		s, err := c.client.currentScope()
		if err != nil {
			return err
		}
		if s != "" {
			req = proto.Clone(req).(request)
			actor := req.GetMetadata().GetTarget().GetActor()
			actor.Type, message = s.add(actor.GetType()), req
		}
	}
	return c.ClientConnInterface.Invoke(ctx, method, message, response, options...)
}
