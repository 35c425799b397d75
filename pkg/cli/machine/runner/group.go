package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/logs"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/network/freeport"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

// ErrNotListening is in the error of Group.Await if an app has not opened its port.
var ErrNotListening = errors.New("does not listen")

// Isolation has the extra settings of a run whose caller has started the local service itself.
type Isolation struct {
	// Session belongs to the caller, who closes it. If it is set, the run starts no local service and no embedded Redis.
	Session *process.Session
	// Env is added to the environment of the sidecar, but not of the app.
	Env []string
	// Args are added to the arguments of the sidecar.
	Args []string
	// AssignedPort says that the caller has chosen the app's port, so the app gets all variables of RunOptions.PortEnv.
	AssignedPort bool
	// FormerPort is the port that the user has configured for the app, if the caller has replaced it. PortAdvice is
	// appended to the warning about an app that listens on FormerPort. An app that is only slow causes no warning.
	FormerPort int
	PortAdvice string
	// RunFile is the path of the file that has the app, for "dapr stop --run-file", or "".
	RunFile string
}

// AppPortAnswers reports whether a program listens at the address at which the sidecar would call the app.
func (o *RunOptions) AppPortAnswers() bool {
	return slices.ContainsFunc(appAddresses(o), freeport.Answers)
}

// Group is a set of apps that run concurrently with their caller. Their output goes only to the logs.
type Group struct {
	// Failed receives an error for each app that cannot start, or fails before Stop.
	Failed <-chan error

	failed   chan error
	ids      []string
	signals  chan os.Signal
	allUp    chan struct{}
	finished chan struct{}
	err      error // valid after finished is closed

	mu   sync.Mutex
	runs map[string]*run
	gone map[string]bool
	// startWarnings counts the warnings of each sidecar that ForgetLines keeps.
	startWarnings map[string]int
	// crashes has the first crash of each app, until stopping is set.
	crashes  []*Crash
	stopping bool
}

// Member describes an app of a Group that has started.
type Member struct {
	AppID              string
	HTTPPort, GRPCPort int
	// Env is the environment that the app gets.
	Env []string
	// LastLines are the last lines of the app's output, and Warnings the first warnings and errors of its sidecar.
	LastLines, Warnings []string
}

// StartGroup starts apps as RunTogether does, but returns immediately. warn prints a warning line. The caller must
// call Stop.
func StartGroup(ctx context.Context, apps []RunOptions, warn func(format string, args ...any)) (*Group, error) {
	g := &Group{
		failed: make(chan error, len(apps)), signals: make(chan os.Signal, 2), allUp: make(chan struct{}), finished: make(chan struct{}),
		runs: make(map[string]*run), gone: make(map[string]bool), startWarnings: make(map[string]int),
	}
	g.Failed = g.failed
	for i := range apps {
		if err := apps[i].Complete(); err != nil {
			return nil, fmt.Errorf("app %s: %w", apps[i].AppID, err)
		}
		g.ids = append(g.ids, apps[i].AppID)
	}
	s := Streams{Out: io.Discard, Err: io.Discard, Signals: g.signals, Report: warnings(warn)}
	t := &together{Streams: s, console: new(logs.Console), announcer: g, stopFiles: true}
	go func() {
		defer close(g.finished)
		g.err = t.run(context.WithoutCancel(ctx), apps)
	}()
	return g, nil
}

// Await returns when all apps can be called and their sidecars are ready. An app without a command may listen later.
func (g *Group) Await(ctx context.Context) error {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for up, again := g.allUp, (<-chan time.Time)(nil); ; up = nil {
		select {
		case <-up:
		case <-again:
		case err := <-g.failed:
			return err
		case <-g.finished:
			select {
			case err := <-g.failed:
				return err
			default:
				return errors.Join(g.err, errors.New("the apps have ended before they were ready"))
			}
		case <-ctx.Done():
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				if err := g.unready(context.WithoutCancel(ctx), &client); err != nil {
					return fmt.Errorf("%w: %w", context.Cause(ctx), err)
				}
			}
			return context.Cause(ctx)
		}
		if g.unready(ctx, &client) == nil {
			return nil
		}
		again = time.After(5 * time.Millisecond)
	}
}

// unready returns an error for the first app that is not ready, or nil if all are ready.
func (g *Group) unready(ctx context.Context, client *http.Client) error {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	for _, id := range g.ids {
		g.mu.Lock()
		r, gone := g.runs[id], g.gone[id]
		g.mu.Unlock()
		switch {
		case gone:
			continue
		case r == nil:
			return fmt.Errorf("the app %s has not started", id)
		}
		up, url := r.wasUp.Load(), "http://"+r.api.Address+"/v1.0/healthz"
		if !up || len(r.Command) == 0 && r.AppPort > 0 {
			url += "/outbound"
		}
		switch err := healthAt(ctx, client, url); {
		case err != nil:
			return fmt.Errorf("the sidecar of %s is not ready: %w", id, err)
		case !up && r.AppPort > 0 && len(r.Command) > 0:
			return fmt.Errorf("the app %s %w on port %d, which it gets in APP_PORT", id, ErrNotListening, r.AppPort)
		case !up:
			return fmt.Errorf("the app %s has not started", id)
		}
	}
	return nil
}

func healthAt(ctx context.Context, client *http.Client, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	res, err := client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode < http.StatusMultipleChoices {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(res.Body, 4<<10)) // it only explains the status
	return errors.New(strings.TrimSpace(string(text)))
}

// Members returns the apps that have started, in their order.
func (g *Group) Members() []Member {
	g.mu.Lock()
	defer g.mu.Unlock()
	var all []Member
	for _, id := range g.ids {
		if r := g.runs[id]; r != nil {
			r.lastLock.Lock()
			all = append(all, Member{
				AppID: id, HTTPPort: r.ports.http, GRPCPort: r.ports.grpc, Env: r.appEnv(r.ports),
				LastLines: slices.Clone(r.lastLines), Warnings: slices.Clone(r.firstWarnings),
			})
			r.lastLock.Unlock()
		}
	}
	return all
}

// ForgetLines clears the LastLines and Warnings of the members. It keeps the warnings from before its first call,
// because they concern the start of the sidecars.
func (g *Group) ForgetLines() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, r := range g.runs {
		r.lastLock.Lock()
		if _, known := g.startWarnings[id]; !known {
			g.startWarnings[id] = min(len(r.firstWarnings), tailLines/2)
		}
		r.lastLines, r.firstWarnings = nil, r.firstWarnings[:g.startWarnings[id]]
		r.lastLock.Unlock()
	}
}

// Stop stops the apps and their sidecars gracefully. Once ctx is canceled, it skips the rest of the grace period.
func (g *Group) Stop(ctx context.Context) {
	g.mu.Lock()
	g.stopping = true
	g.mu.Unlock()
	g.signals <- os.Interrupt
	select {
	case <-g.finished:
	case <-ctx.Done():
		g.signals <- os.Interrupt
		<-g.finished
	}
}

func (g *Group) introduce(r *run, _ int) {
	r.label = r.AppID + ": "
	r.appPrefix, r.sidecarPrefix = "== APP - "+r.AppID+" == ", "== DAPR - "+r.AppID+" == "
	r.record[instances.KeyCLIStays], r.onExit = "true", func() { g.noteCrash(r) }
	if r.Isolation.RunFile != "" {
		r.record[instances.KeyRunFile] = r.Isolation.RunFile
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.runs[r.AppID] = r
}

func (*Group) sidecarStarted(*run, bool) {}

func (g *Group) up(_ *run, last bool) {
	if last {
		close(g.allUp)
	}
}

func (g *Group) notStarted(appID string, err error) {
	g.failed <- fmt.Errorf("the app %s did not start: %w", appID, err)
}

func (g *Group) ended(r *run, result result, request *stopRequest) {
	switch {
	case request != nil:
	case result.err != nil:
		g.failed <- fmt.Errorf("app %s: %w", r.AppID, result.err)
	case result.code != 0:
		g.failed <- fmt.Errorf("the app %s exited with code %d", r.AppID, result.code)
	default:
		g.mu.Lock()
		defer g.mu.Unlock()
		g.gone[r.AppID] = true
	}
}

// warnings is a Reporter that prints only warnings and failures.
type warnings func(format string, args ...any)

func (warnings) Info(string, ...any)                  {}
func (warnings) Success(string, ...any)               {}
func (w warnings) Warning(format string, args ...any) { w(format, args...) }
func (w warnings) Failure(format string, args ...any) { w(format, args...) }
