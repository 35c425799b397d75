// Command bench measures the sidecar beside plain programs that do the same work
// without it, and prints one report.
//
//	go run ./test/bench [-daprd bin/daprd] [-duration 3s] [-connections 1,32] [-only state]
//
// With -against PROGRAM, it measures two builds of the sidecar in turns instead. The other one can be Dapr's.
//
// With -soak 30m, it calls two sidecars for this time instead, and fails if one of them
// needs more and more memory.
//
// With -reminders 1000000, it kills a scheduler that has so many, and measures its next start instead.
//
// With -peers FOLDER, it compares our workflow engine with Restate, Temporal and DBOS instead.
//
// CPU is the time that the measured processes used, by the kernel's account. That of
// the load generator counts only where it is itself the client of a message broker.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
)

func main() {
	// A child is told to end when the thread that started it does: that thread
	// must be one that lives as long as the process.
	runtime.LockOSThread()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:], os.Stdout, os.Stderr); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// options are what the command line says.
type options struct {
	daprd       string
	only        *regexp.Regexp
	duration    time.Duration
	turn        time.Duration // of each sidecar in a comparison
	soak        time.Duration // 0: measure
	connections []int
	reminders   int // 0: measure
	waiting     int // workflows
	finished    int // workflows
	// peers is the directory for the packages of other workflow engines; "": do not compare with them.
	peers string
	// withoutActors is the sidecar to compare the start of an app without actors with; "" is daprd.
	withoutActors string
}

func run(ctx context.Context, args []string, out, progress io.Writer) error {
	var o options
	var connections, only, against, role, target string
	flags := flag.NewFlagSet("bench", flag.ContinueOnError)
	flags.StringVar(&o.daprd, "daprd", "bin/daprd", "the sidecar's program")
	flags.DurationVar(&o.duration, "duration", 3*time.Second, "how long each row is measured")
	flags.StringVar(&connections, "connections", "1,32", "numbers of connections to measure with")
	flags.StringVar(&only, "only", "", "measure only titles that match this regular expression, such as state")
	flags.StringVar(&against, "against", "", "another build of the sidecar to compare with")
	flags.StringVar(&o.withoutActors, "without-actors", "", "a build of the sidecar that has no actors, to see what unused actors cost (default: the same build without placement)")
	flags.DurationVar(&o.turn, "turn", 50*time.Millisecond, "with -against: how long one sidecar is measured before the other")
	flags.DurationVar(&o.soak, "soak", 0, "call the sidecars for this time, and compare their memory")
	flags.IntVar(&o.reminders, "reminders", 0, "kill a scheduler that has so many reminders, and measure its next start")
	flags.StringVar(&o.peers, "peers", "", "install Restate, DBOS and the SDK of Temporal with npm into this directory, and compare their workflow engines with ours")
	flags.IntVar(&o.waiting, "waiting", 100_000, "the number of waiting workflows")
	flags.IntVar(&o.finished, "finished", 100_000, "the number of workflows to list and purge, beside a tenth of it")
	flags.StringVar(&role, "role", "", "what a child process is: app, actors, bare, proxy, starter, test or worker")
	flags.StringVar(&target, "target", "", "where the proxy sends requests, or the sidecar of the worker")
	if err := flags.Parse(args); err != nil {
		return err
	}
	if role != "" {
		return serve(ctx, role, target, out)
	}
	if o.turn <= 0 {
		return fmt.Errorf("-turn: %s is not a positive time", o.turn)
	}
	var err error
	if o.only, err = regexp.Compile(only); err != nil {
		return fmt.Errorf("-only: %w", err)
	}
	for field := range strings.SplitSeq(connections, ",") {
		n, err := strconv.Atoi(field)
		if err != nil || n < 1 {
			return fmt.Errorf("-connections: %q is not a positive number", field)
		}
		o.connections = append(o.connections, n)
	}
	if _, err := os.Stat(o.daprd); err != nil {
		return fmt.Errorf("%w: run make build first", err)
	}
	if o.peers != "" && !filepath.IsAbs(o.peers) {
		return fmt.Errorf("-peers: %q is not an absolute path: name a directory outside the repository", o.peers)
	}
	return within(ctx, o, progress, func(ctx context.Context, b *bench) error {
		if o.soak > 0 {
			return b.runSoak(ctx, out)
		}
		if o.reminders > 0 {
			return b.runRestart(ctx, out)
		}
		if against != "" {
			o.daprd = against
			compare := b.compare
			if o.peers != "" {
				compare = b.comparePeers
			}
			return within(ctx, o, progress, func(ctx context.Context, other *bench) error { return compare(ctx, other, out) })
		}
		if o.peers != "" {
			return b.comparePeers(ctx, nil, out)
		}
		r, err := b.measure(ctx)
		if err != nil {
			return err
		}
		return r.write(out)
	})
}
