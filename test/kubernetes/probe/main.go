// Command probe is a test app for the cluster. It calls another app continuously, and
// tries requests that must be refused.
//
//	probe wait                         waits for a signal
//	probe load URL                     calls URL twenty times a second, after its sidecar is ready
//	probe once URL                     calls URL until it succeeds, and ends
//	probe counters ADDRESS             hosts actors that count, and works for the workflow of package flows
//	probe work                         works for that workflow, with the sidecar in DAPR_GRPC_PORT
//	probe fail                         works for that workflow, and fails every activity
//	probe count                        adds to these counters twenty times a second, and checks them
//	probe counter ID METHOD            calls a counter, and prints its count
//	probe traffic ADDRESS              sends calls, events, jobs and actor calls, and serves their record
//	probe shop ADDRESS URL             takes these calls, events and jobs, and reports to the traffic at URL
//	probe publish DATA                 publishes an event, which the hosts of the counters get
//	probe start                        starts workflows that cannot end without an event, and prints their ids
//	probe finish IDS                   raises that event, and checks the results and the histories
//	probe worker ADDRESS NAME TOPIC URL
//	                                   reports its calls and events to URL
//	probe sleeper ADDRESS ACTOR-TYPE   takes every kind of work that wakes an app, and prints jobs and calls
//	probe backlog ADDRESS              publishes large events on request, and counts those that it gets
//	probe registry ADDRESS             serves a container registry, and prints the requests
//	probe private ADDRESS PASSWORD     serves one that needs a password
//	probe certificate ID NAMESPACE TOKEN-FILE
//	                                   requests an app's certificate from sentry
//	probe resources NAMESPACE          requests the components of a namespace from the operator
//	probe actors ID                    registers an app as an actor host at the placement service
//	probe issuer ADDRESS               prints the fingerprint of a sidecar's issuer certificate
//	probe call AS CLAIM METHOD ADDRESS calls the sidecar of nodeapp in the name of the app CLAIM; AS is
//	                                   "itself", "forged", "nobody" or "plaintext". APP@ADDRESS names another app
//
// The variable STOP chooses how it reacts to SIGTERM: drain, at-once or never. By default, it stops gracefully.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/hyperdapr/dapr/test/helpers/flows"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Getenv, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "refused:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string, env func(string) string, out io.Writer) error {
	commands := map[string]struct {
		args int
		do   func(context.Context, []string) error
	}{
		"wait":     {0, func(ctx context.Context, _ []string) error { <-ctx.Done(); return nil }},
		"load":     {1, func(ctx context.Context, args []string) error { return load(ctx, args[0], env("DAPR_HTTP_PORT"), out) }},
		"once":     {1, func(ctx context.Context, args []string) error { return once(ctx, args[0]) }},
		"registry": {1, func(ctx context.Context, args []string) error { return serveRegistry(ctx, args[0], "", out) }},
		"private":  {2, func(ctx context.Context, args []string) error { return serveRegistry(ctx, args[0], args[1], out) }},
		"counters": {1, func(ctx context.Context, args []string) error { return host(ctx, args[0], out) }},
		"work": {0, func(ctx context.Context, _ []string) error {
			return flows.Work(ctx, "127.0.0.1:"+env("DAPR_GRPC_PORT"), out)
		}},
		"fail":    {0, func(ctx context.Context, _ []string) error { return flows.Fail(ctx, "localhost:50001", out) }},
		"start":   {0, func(ctx context.Context, _ []string) error { return startWorkflows(ctx, out) }},
		"finish":  {1, func(ctx context.Context, args []string) error { return finishWorkflows(ctx, args[0]) }},
		"publish": {1, func(ctx context.Context, args []string) error { return publishOrder(ctx, args[0]) }},
		"count":   {0, func(ctx context.Context, _ []string) error { return count(ctx, out) }},
		"counter": {2, func(ctx context.Context, args []string) error {
			n, err := callCounter(ctx, args[0], args[1])
			fmt.Fprintln(out, n)
			return err
		}},
		"traffic": {1, func(ctx context.Context, args []string) error { return traffic(ctx, args[0], env("HOSTNAME")) }},
		"shop": {2, func(ctx context.Context, args []string) error {
			return shop(ctx, env("APP_PROTOCOL"), args[0], args[1])
		}},
		"worker":  {4, func(ctx context.Context, args []string) error { return worker(ctx, args[0], args[1], args[2], args[3]) }},
		"backlog": {1, func(ctx context.Context, args []string) error { return backlog(ctx, args[0]) }},
		"sleeper": {2, func(ctx context.Context, args []string) error { return sleeper(ctx, args[0], args[1], out) }},
		"certificate": {3, func(ctx context.Context, args []string) error {
			return certificate(ctx, args[0], args[1], args[2], out)
		}},
		"resources": {1, func(ctx context.Context, args []string) error { return resources(ctx, args[0], out) }},
		"actors":    {1, func(ctx context.Context, args []string) error { return actors(ctx, args[0], out) }},
		"issuer":    {1, func(ctx context.Context, args []string) error { return issuer(ctx, args[0], out) }},
		"call": {4, func(ctx context.Context, args []string) error {
			return call(ctx, args[0], args[1], args[2], args[3], out)
		}},
	}
	if len(args) == 0 {
		return errors.New("the command is missing: use probe COMMAND ARGUMENT")
	}
	c, known := commands[args[0]]
	if !known || len(args) != c.args+1 {
		return fmt.Errorf("unknown command %q with %d arguments", args[0], len(args)-1)
	}
	return stopAs(ctx, env("STOP"), func(ctx context.Context) error { return c.do(ctx, args[1:]) })
}
