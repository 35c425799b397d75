package faults

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/test/helpers/counters"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const (
	// callLimit is far longer than the sidecars need to notice silence, so that the table shows their time.
	callLimit = 30 * time.Second
	// dueNow is a job or a reminder. The default backoff would lengthen the measured recovery.
	dueNow = `{"dueTime":"0s","overwrite":true,"failurePolicy":{"constant":{"interval":"1s"}}}`
)

// kind is a kind of work.
type kind struct {
	name string
	// do returns when the work of an operation is complete. Any error but that of ctx is a broken guarantee.
	do func(ctx context.Context, c *cluster, op *operation) error
}

var (
	kinds = []kind{
		{"invocations", invoke},
		{"actors", increment},
		{"reminders", remind},
		{"jobs", schedule},
		{"events", publish},
		{"workflows", runWorkflow},
	}
	// With twelve actors, each replica nearly always has some.
	actors = []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"}
	plan   = flows.Plan{{Event: "go"}, {FanOut: 2}, {Timer: time.Millisecond}}
)

// call repeats a request until it is acknowledged, as an app would.
func (c *cluster) call(ctx context.Context, op *operation, url, body string, result any) error {
	for {
		attempt, cancel := context.WithTimeout(ctx, callLimit)
		err := counters.Call(attempt, c.client, http.MethodPost, url, body, result)
		cancel()
		if err == nil {
			return nil
		}
		op.failure = err
		if !backoff.Sleep(ctx, 250*time.Millisecond) {
			return fmt.Errorf("no call has succeeded: %w", err)
		}
	}
}

func invoke(ctx context.Context, c *cluster, op *operation) error {
	var echo string
	if err := c.call(ctx, op, c.front.URL+"/v1.0/invoke/shop/method/echo", `"`+op.name+`"`, &echo); err != nil {
		return err
	}
	if echo != op.name {
		return fmt.Errorf("the response is that of %q", echo)
	}
	return nil
}

func increment(ctx context.Context, c *cluster, op *operation) error {
	p := counters.Promise{Actor: op.actor, Cause: op.name}
	if err := c.call(ctx, op, op.sidecar+"/v1.0/actors/Counter/"+op.actor+"/method/"+op.name, "", &p.Count); err != nil {
		return err
	}
	c.history.Promise(p)
	return nil
}

func remind(ctx context.Context, c *cluster, op *operation) error {
	if err := c.call(ctx, op, op.sidecar+"/v1.0/actors/Counter/"+op.actor+"/reminders/"+op.name, dueNow, nil); err != nil {
		return err
	}
	c.history.Promise(counters.Promise{Actor: op.actor, Cause: op.name})
	return c.deliveries.await(ctx, op.name)
}

func schedule(ctx context.Context, c *cluster, op *operation) error {
	if err := c.call(ctx, op, op.sidecar+"/v1.0/jobs/"+op.name, dueNow, nil); err != nil {
		return err
	}
	return c.deliveries.await(ctx, op.name)
}

func publish(ctx context.Context, c *cluster, op *operation) error {
	if err := c.call(ctx, op, op.sidecar+"/v1.0/publish/broker/orders", op.name, nil); err != nil {
		return err
	}
	return c.deliveries.await(ctx, op.name)
}

func runWorkflow(ctx context.Context, c *cluster, op *operation) (err error) {
	client := flows.Client{HTTP: c.client, Sidecars: []string{op.sidecar}}
	if op.instances, err = client.Start(ctx, op.name, plan); err != nil {
		return err
	}
	return client.Finish(ctx, op.instances, plan)
}
