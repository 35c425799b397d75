package sdks

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/workflow"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/flows"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/sdkmock/dotnet"
)

// This file has the patterns of bank_test.go for the Go SDK and for the imitation of .NET.

const shortPause = 10 * time.Millisecond

// flowContext is what the patterns need of an SDK.
type flowContext struct {
	input string
	step  func(name, item string, attempts int) future
	child func(name, item string) future
	// event waits without a timeout if that is negative.
	event func(timeout time.Duration) (string, error)
	// isCanceled races a step against an event. It is nil for the Go SDK, which has no races.
	isCanceled    func(name string) (bool, error)
	pause         func() error
	continueAsNew func(input string)
	// awaitsAll says that a fan-out does not end at its first error.
	awaitsAll bool
}

// future awaits a step that has begun.
type future func() error

func (c flowContext) all(steps ...future) (err error) {
	for _, await := range steps {
		if err == nil || c.awaitsAll {
			err = cmp.Or(err, await())
		}
	}
	return err
}

var patternCode = map[string]func(c flowContext) error{
	"deliver": func(c flowContext) error { return c.step("send", "x", 2)() },
	"quote": func(c flowContext) error {
		return c.all(c.step("price", "a", 1), c.step("price", "b", 1), c.step("price", "c", 1))
	},
	"batch": func(c flowContext) error {
		_ = c.child("order", "a")()
		_ = c.child("order", "b")()
		return nil
	},
	"rollout": func(c flowContext) error { return c.all(c.child("deploy", "a"), c.child("deploy", "b")) },
	"review": func(c flowContext) error {
		if err := c.step("notify", "x", 1)(); err != nil {
			return err
		}
		if _, err := c.event(24 * time.Hour); err != nil {
			return err
		}
		return c.step("charge", "x", 1)()
	},
	"order": func(c flowContext) error {
		compensations := []string{"release", "refund", "recall"}
		for i, name := range []string{"reserve", "charge", "ship"} {
			if err := c.step(name, "x", 1)(); err != nil {
				for _, compensation := range slices.Backward(compensations[:i+1]) {
					if err := c.step(compensation, "x", 2)(); err != nil {
						return err
					}
				}
				return err
			}
		}
		return nil
	},
	"settle": func(c flowContext) error {
		c.step("notify", "x", 1)
		price := c.step("price", "x", 1)
		if _, err := c.event(24 * time.Hour); err != nil {
			return err
		}
		if err := c.step("charge", "x", 1)(); err != nil {
			return err
		}
		return price()
	},
	"hurry": func(c flowContext) error {
		if canceled, err := c.isCanceled("charge"); !canceled {
			return err
		}
		if err := c.step("release", "x", 1)(); err != nil {
			return err
		}
		return c.step("notify", "x", 1)()
	},
	"watch": func(c flowContext) error {
		if err := c.step("check", c.input, 2)(); err != nil || c.input == "last" {
			return err
		}
		err := c.pause()
		c.continueAsNew("last")
		return err
	},
	"cart": func(c flowContext) error {
		command, err := c.event(-1)
		if command == "checkout" {
			return c.step("buy", c.input, 2)()
		}
		c.continueAsNew(command)
		return err
	},
	"reindex": func(c flowContext) error {
		var version string
		for next, err := c.event(-1); err == nil; next, err = c.event(shortPause) {
			version = next
		}
		return c.step("index", version, 2)()
	},
	"deploy": func(c flowContext) error {
		if err := c.step("install", "x", 2)(); err != nil {
			return err
		}
		return errors.Join(c.pause(), c.step("verify", "x", 1)())
	},
}

func callBank(url string) (receipt string, _ error) {
	response, err := rig.Request(http.DefaultClient, http.MethodGet, url, "")
	if err == nil && response.Status != http.StatusOK {
		err = &dotnet.Exception{Type: "Shop.BankException", Message: response.Body}
	}
	return response.Body, err
}

func workInGo(s *shop, bankURL string) {
	r := workflow.NewRegistry()
	for name, code := range patternCode {
		require.NoError(s.t, r.AddWorkflowN(name, func(ctx *workflow.WorkflowContext) (any, error) { return nil, code(goContext(ctx)) }))
	}
	require.NoError(s.t, r.AddActivityN("*", func(ctx workflow.ActivityContext) (any, error) {
		var key string
		if err := ctx.GetInput(&key); err != nil {
			return nil, err
		}
		return callBank(bankURL + key)
	}))
	conn, err := flows.Dial(fmt.Sprint("127.0.0.1:", s.GRPCPort))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { conn.Close() })
	require.NoError(s.t, workflow.NewClient(conn).StartWorker(s.t.Context(), r))
}

func goContext(ctx *workflow.WorkflowContext) flowContext {
	later := func(task workflow.Task) future { return func() error { return task.Await(nil) } }
	c := flowContext{
		step: func(name, item string, attempts int) future {
			options := []workflow.CallActivityOption{workflow.WithActivityInput(ctx.ID() + "/" + name + "/" + item)}
			if attempts > 1 {
				options = append(options, workflow.WithActivityRetryPolicy(&workflow.RetryPolicy{MaxAttempts: attempts, InitialRetryInterval: shortPause}))
			}
			return later(ctx.CallActivity(name, options...))
		},
		child: func(name, item string) future {
			return later(ctx.CallChildWorkflow(name, workflow.WithChildWorkflowInput(item), workflow.WithChildWorkflowInstanceID(ctx.ID()+"-"+item)))
		},
		event: func(timeout time.Duration) (data string, err error) {
			err = ctx.WaitForExternalEvent("event", timeout).Await(&data)
			return data, err
		},
		pause:         func() error { return ctx.CreateTimer(shortPause).Await(nil) },
		continueAsNew: func(input string) { ctx.ContinueAsNew(input, workflow.WithKeepUnprocessedEvents()) },
	}
	_ = ctx.GetInput(&c.input) // Every input is a string.
	return c
}

func workInDotNet(s *shop, bankURL string) {
	workflows := make(dotnet.Workflows)
	for name, code := range patternCode {
		workflows[name] = func(c *dotnet.Context, input string) (string, error) { return "", code(dotNetContext(c, input)) }
	}
	var running sync.WaitGroup
	s.t.Cleanup(running.Wait)
	running.Go(func() {
		s.t.Log(workflows.Work(s.t.Context(), fmt.Sprint("127.0.0.1:", s.GRPCPort), func(req *protos.ActivityRequest) (string, error) {
			receipt, err := callBank(bankURL + strings.Trim(req.GetInput().GetValue(), `"`))
			return strconv.Quote(receipt), err
		}))
	})
}

func dotNetContext(c *dotnet.Context, input string) flowContext {
	later := func(task *dotnet.Task) future { return func() error { return c.WhenAll(task) } }
	return flowContext{
		input: strings.Trim(input, `"`), awaitsAll: true,
		step: func(name, item string, attempts int) future {
			return later(c.CallWithRetries(name, strconv.Quote(c.InstanceID+"/"+name+"/"+item), attempts, shortPause))
		},
		child: func(name, item string) future {
			return later(c.CallChild(name, c.InstanceID+"-"+item, strconv.Quote(item)))
		},
		event: func(timeout time.Duration) (data string, err error) {
			if timeout < 0 {
				data, err = c.Await(c.Wait("event"))
			} else {
				data, err = c.Await(c.WaitWithin("event", timeout))
			}
			return strings.Trim(data, `"`), err
		},
		isCanceled: func(name string) (bool, error) {
			step := c.CallActivity(name, strconv.Quote(c.InstanceID+"/"+name+"/x"))
			if c.WhenAny(step, c.Wait("event")) != step {
				return true, nil
			}
			return false, c.WhenAll(step)
		},
		pause:         func() error { return c.WhenAll(c.CreateTimer(shortPause)) },
		continueAsNew: func(input string) { c.ContinueAsNew(strconv.Quote(input)) },
	}
}
