package appstate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// The pause between two searches for writers grows with the time that a search takes, because a search in a cluster
// lists all pods of the namespace.
const (
	shortestWriterPause = time.Second
	longestWriterPause  = 10 * time.Second
	writerPauseFactor   = 20
)

// Options are what an export and an import have in common.
type Options struct {
	AppID, Namespace string
	// Stores has the names of the source's stores to transfer. Empty means all.
	Stores []string
	// Force turns the refusal of an inconsistent transfer into a warning.
	Force bool
	// Progress and Warn are required. The arguments of Warn can have users' text.
	Progress *Progress
	Warn     func(format string, args ...any)

	isExport bool
}

func (o *Options) selects(store string) bool {
	return len(o.Stores) == 0 || slices.Contains(o.Stores, store)
}

// session is the lifetime of one transfer sidecar.
type session struct {
	Options
	sidecar
	site Site
	// stores are all state stores of the app.
	stores []stateapi.Store
	warned []string
}

// withSession starts the transfer sidecar of a site, calls use, and closes the site.
func withSession(ctx context.Context, site Site, o Options, use func(context.Context, *session) error) error {
	defer func() {
		o.Progress.begin("Stopping the sidecar", noUnit, 0)
		// A transfer that is complete stays so, even if its sidecar cannot be removed.
		if err := site.Close(context.WithoutCancel(ctx)); err != nil {
			o.Warn("%v", err)
		}
	}()
	o.Progress.begin("Starting a sidecar", noUnit, 0)
	s := &session{Options: o, site: site}
	if err := s.checkWriters(ctx, nil); err != nil {
		return err
	}
	client, err := site.Start(ctx)
	if err != nil {
		return err
	}
	var release func()
	s.client, release = client.KeepAlive(batchesInFlight + 1)
	defer release()
	return watched(ctx, s.keepAlive, func(ctx context.Context) error {
		o.Progress.begin("Opening the stores", noUnit, 0)
		if err := s.awaitReady(ctx); err != nil {
			return err
		}
		if err := s.describeStores(ctx); err != nil {
			return err
		}
		return use(ctx, s)
	})
}

func (s *session) describeStores(ctx context.Context) error {
	return s.call(ctx, http.MethodGet, stateapi.StoresPath, nil, &s.stores)
}

// watched calls work, and interrupts it with the error of watch. watch must return nil when its context ends.
func watched(ctx context.Context, watch, work func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	group, ctx := panics.WithContext(ctx)
	group.Go(func() error { return watch(ctx) })
	group.Go(func() error {
		defer cancel()
		return work(ctx)
	})
	return group.Wait()
}

// withoutWriters calls work, and fails if something could write to the stores before, during or right after it.
func (s *session) withoutWriters(ctx context.Context, stores []stateapi.Store, work func(context.Context) error) error {
	var shared []string
	for _, store := range stores {
		if store.Shared {
			shared = append(shared, store.Name)
		}
	}
	if err := s.checkWriters(ctx, shared); err != nil {
		return err
	}
	watch := func(ctx context.Context) error {
		pause := shortestWriterPause
		for !s.Force && backoff.Sleep(ctx, pause) {
			began := time.Now()
			// One failed search does not end hours of work. The search after the work must succeed.
			if writers, _ := s.site.Writers(ctx, shared); len(writers) > 0 {
				return s.refuseWriters(writers)
			}
			pause = min(max(writerPauseFactor*time.Since(began), shortestWriterPause), longestWriterPause)
		}
		return nil
	}
	if err := watched(ctx, watch, work); err != nil {
		return err
	}
	return s.checkWriters(ctx, shared)
}

func (s *session) checkWriters(ctx context.Context, shared []string) error {
	writers, err := s.site.Writers(ctx, shared)
	switch {
	case err != nil && s.Force:
		s.warnOnce(err.Error())
	case err != nil:
		return err
	case len(writers) > 0:
		return s.refuseWriters(writers)
	}
	return nil
}

func describeWriters(writers []Writer) (problem, fix string) {
	var names, commands []string
	for _, w := range writers {
		names = append(names, w.Name)
		if w.Stop != "" && !slices.Contains(commands, w.Stop) {
			commands = append(commands, w.Stop)
		}
	}
	fix = "stop that first"
	if len(commands) > 0 {
		fix += " (" + strings.Join(commands, "; ") + ")"
	}
	return examples(names, len(names), ", ") + " could change the state meanwhile", fix
}

func (s *session) refuseWriters(writers []Writer) error {
	problem, fix := describeWriters(writers)
	if s.isExport {
		fix += ", or export a snapshot with --live"
	}
	return s.refuse(problem, fix)
}

// refuse returns an error about a problem that Force overrides. With Force, it only warns.
func (s *session) refuse(problem, fix string) error {
	if !s.Force {
		return errors.New(problem + ": " + fix + ", or accept the risk with --force")
	}
	s.warnOnce("Continuing although " + problem)
	return nil
}

func (s *session) warnOnce(text string) {
	if !slices.Contains(s.warned, text) {
		s.warned = append(s.warned, text)
		s.Warn("%s", text)
	}
}

// store returns the app's store with a name.
func (s *session) store(name string) (stateapi.Store, error) {
	var names []string
	for _, store := range s.stores {
		if store.Name == name {
			return store, nil
		}
		names = append(names, store.Name)
	}
	return stateapi.Store{}, fmt.Errorf("the app %s has no state store %q (it has %s)", s.AppID, name, cmp.Or(strings.Join(names, ", "), "none"))
}

// warnOfEntries says that the scheduler's entries stay behind. Timers and reminders would not work without their actors.
func (s *session) warnOfEntries(actorStore string) {
	s.Warn("Jobs, reminders and delayed events are left out, because --store does not name the actor store %s", actorStore)
}

// examples joins the first of total things.
func examples(some []string, total int, separator string) string {
	some = some[:min(len(some), stateapi.MaxExamples)]
	text := strings.Join(some, separator)
	if total > len(some) {
		text += fmt.Sprintf("%sand %d more", separator, total-len(some))
	}
	return text
}
