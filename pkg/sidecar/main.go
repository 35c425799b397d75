// Package sidecar runs the process beside an app: it reads the resources, opens
// the components, serves the HTTP and gRPC APIs and connects the app. It is the
// only package that knows every building block.
package sidecar

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
	"github.com/hyperdapr/dapr/pkg/runtime/memory"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/system/signals"
	"github.com/hyperdapr/dapr/pkg/system/version"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// Main runs the program until a signal or an error. It prints the error that it
// returns, except an *OtherProgram. ExitCode converts the error to an exit code.
// It reads stdin only with valuecheck.Flag.
func Main(ctx context.Context, args []string, env LookupEnv, stdin io.Reader, stdout, stderr io.Writer) error {
	if slices.Equal(args, []string{valuecheck.Flag}) {
		return printError(stderr, ServeDryOpen(ctx, stdin, stdout, checkDocument))
	}
	o, err := ParseOptions(args, env)
	var help *helpRequest
	switch {
	case errors.As(err, &help):
		_, err := fmt.Fprint(stdout, "daprd is the sidecar of one app.\n\nUsage:\n  daprd --app-id ID [flags]\n\nFlags:\n"+help.usage)
		return err
	case err != nil:
		return printError(stderr, err)
	case o.Version:
		_, err := fmt.Fprintln(stdout, version.Version())
		return err
	case o.BuildInfo:
		_, err := fmt.Fprintf(stdout, "Version: %s\nGit Commit: %s\nGit Version: %s\n", version.Version(), version.Commit(), version.GitVersion())
		return err
	case o.Wait:
		return printError(stderr, health.WaitOutbound(ctx, o.HTTPPort))
	case o.PreStop:
		return printError(stderr, requestDrain(ctx, o))
	}

	if _, given := env("GOGC"); !given {
		ctx = memory.Pace(ctx, debug.SetGCPercent)
	}
	outputs, err := o.logs.Open(stdout, stderr)
	if err != nil {
		return printError(stderr, err)
	}
	defer outputs.Close()
	log := telemetry.NewLogger(outputs, telemetry.LogOptions{
		Level: o.LogLevel, JSON: o.LogAsJSON, TimeFormat: o.logs.TimeFormat, AppID: o.AppID, Version: version.Version(),
	})
	if ownsProcess(ctx) {
		captureLibraryLogs(log, env)
		useFdatasync()
		var stopGoverning func()
		o.processors, stopGoverning = governProcessors(ctx, env)
		defer stopGoverning()
	}
	if err := checkTimeZone(env.get("TZ")); err != nil {
		telemetry.Scope(log, scopeRuntime).Warn("the local time is UTC; set TZ to a name such as Europe/Berlin", "error", err)
	}
	o.memoryLimit = limitMemory(o.Mode == ModeKubernetes, env, telemetry.Scope(log, scopeRuntime))
	sig, stop := signals.Notify(ctx)
	defer stop()
	err = run(sig, o, env, log)
	if err != nil && !errors.As(err, new(*OtherProgram)) {
		telemetry.Fatal(telemetry.Scope(log, scopeRuntime), err.Error())
	}
	return err
}

// checkTimeZone returns an error for a value of TZ that Go silently replaces with UTC.
func checkTimeZone(value string) (err error) {
	if zone := strings.TrimPrefix(value, ":"); strings.HasPrefix(zone, "/") {
		_, err = os.Stat(zone)
	} else {
		_, err = time.LoadLocation(zone)
	}
	return err
}

// printError prints an error, unless it is nil, and returns it.
func printError(stderr io.Writer, err error) error {
	if err != nil {
		fmt.Fprintln(stderr, "daprd:", printable.Error(err))
	}
	return err
}

// ExitCode returns 0 without an error, 2 for an invalid command line and 1 for
// any other error.
func ExitCode(err error) int {
	var usage *UsageError
	switch {
	case err == nil:
		return 0
	case errors.As(err, &usage):
		return 2
	}
	return 1
}
