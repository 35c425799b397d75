package opener

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
	"github.com/hyperdapr/dapr/pkg/sidecar/health"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/telemetry"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// fakeOwner fails to open a component as many times as failures says.
type fakeOwner struct {
	component.Owner // for the methods that the opener does not call
	category        string

	mu       sync.Mutex
	failures map[string]int
	err      error
	log      []string
	notOpen  map[string]error
}

func (b *fakeOwner) Category() string { return b.category }

func (b *fakeOwner) Open(_ context.Context, s component.Spec) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.failures[s.Name] > 0 {
		b.failures[s.Name]--
		return b.err
	}
	b.log = append(b.log, "open "+s.Name)
	delete(b.notOpen, s.Name)
	return nil
}

func (b *fakeOwner) NotOpen(name string, reason error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.notOpen == nil {
		b.notOpen = make(map[string]error)
	}
	b.notOpen[name] = reason
}

func (b *fakeOwner) Close(_ context.Context, name string) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.log = append(b.log, "close "+name)
	return nil
}

func (b *fakeOwner) events() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.log)
}

// declare returns a component of the owner. version is its specification.
func declare(b *fakeOwner, name, version string) Resource {
	spec := component.Spec{Name: name, Type: b.category + ".fake", Version: version}
	return Resource{
		Target: "component " + name, Label: spec.LogName(), Content: version, Owner: b, Spec: spec,
		Open:    func(ctx context.Context) error { return b.Open(ctx, spec) },
		NotOpen: func(reason error) { b.NotOpen(name, reason) },
		Close:   func(ctx context.Context) error { return b.Close(ctx, name) },
	}
}

func newOpener() *Opener {
	return New(health.New("app"), prometheus.NewRegistry(), telemetry.Discard())
}

func (b *fakeOwner) waitFor(t *testing.T, event string) {
	t.Helper()
	eventually.True(t, func() bool { return slices.Contains(b.events(), event) }, "there is the event %q", event)
}

// start runs the opener and returns a function that stops it.
func start(t *testing.T, m *Opener, declared ...Resource) (firstDone chan struct{}, end func() error) {
	t.Helper()
	return startUpdated(t, m, nil, declared...)
}

// startUpdated is like start, and also returns a channel for new lists.
func startUpdated(t *testing.T, m *Opener, updates <-chan []Resource, declared ...Resource) (firstDone chan struct{}, end func() error) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	firstDone = make(chan struct{})
	result := make(chan error, 1)
	go func() { result <- m.Run(ctx, declared, updates, func() { close(firstDone) }) }()
	return firstDone, func() error { cancel(); return <-result }
}

func TestSecretStoresOpenFirstAndEverythingClosesInReverse(t *testing.T) {
	secrets, m := &fakeOwner{}, newOpener() // one log shows the order
	needy := declare(secrets, "store", "v1")
	needy.SecretStore = "component vault"
	done, end := start(t, m, needy, declare(secrets, "vault", "v1"))
	<-done
	require.NoError(t, end())
	require.Equal(t, []string{"open vault", "open store"}, secrets.events())
	require.NoError(t, m.Close(t.Context()))
	require.Equal(t, []string{"open vault", "open store", "close store", "close vault"}, secrets.events())
}

func TestFailedComponentIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeOwner{category: "state", failures: map[string]int{"store": 2}, err: errors.New("connection refused")}
		m := newOpener()
		done, end := start(t, m, declare(b, "store", "v1"), declare(b, "other", "v1"))
		<-done
		require.Equal(t, []string{"open other"}, b.events(), "one failing component holds no other back")
		require.Equal(t, []string{"component store: connection refused"}, m.ready.Missing())
		b.mu.Lock()
		require.EqualError(t, b.notOpen["store"], "connection refused")
		b.mu.Unlock()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		require.NoError(t, m.ready.Wait(ctx))
		require.Equal(t, []string{"open other", "open store"}, b.events())
		require.Len(t, m.Components(), 2)
		require.NoError(t, end())
	})
}

func TestIgnoredErrorsDoNotHoldReadinessBack(t *testing.T) {
	b := &fakeOwner{category: "state", failures: map[string]int{"store": 100}, err: errors.New("down")}
	m := newOpener()
	m.Strict = true
	c := declare(b, "store", "v1")
	c.Optional = true
	done, end := start(t, m, c)
	<-done
	require.Empty(t, m.ready.Missing())
	require.NoError(t, end())
}

func TestStrictModeEndsTheSidecar(t *testing.T) {
	b := &fakeOwner{category: "state", failures: map[string]int{"store": 1}, err: errors.New("down")}
	m := newOpener()
	m.Strict = true
	err := m.Run(t.Context(), []Resource{declare(b, "store", "v1")}, nil, func() {})
	require.EqualError(t, err, "component store (state.fake/v1) cannot be opened: down; fix it, or set spec.ignoreErrors to start without it")
}

func TestNoComponents(t *testing.T) {
	done, end := start(t, newOpener())
	<-done
	require.NoError(t, end())
}

func TestChangedListsOpenReplaceAndClose(t *testing.T) {
	b := &fakeOwner{category: "state"}
	m := newOpener()
	updates := make(chan []Resource)
	same, changed := declare(b, "same", "v1"), declare(b, "changed", "v1")
	done, end := startUpdated(t, m, updates, same, changed, declare(b, "gone", "v1"))
	<-done
	b.mu.Lock()
	b.log = nil
	b.mu.Unlock()

	newer := declare(b, "changed", "v2")
	updates <- []Resource{declare(b, "same", "v1"), newer, declare(b, "added", "v1")}
	b.waitFor(t, "open changed")
	b.waitFor(t, "open added")
	b.waitFor(t, "close gone")
	require.NotContains(t, b.events(), "open same")
	require.NotContains(t, b.events(), "close changed", "the block replaces it without a gap")
	require.Eventually(t, func() bool { return len(m.Components()) == 3 }, time.Minute, time.Millisecond)
	require.NoError(t, end())
}

// A component changes while it waits for its secret store. Nobody waits for the old version.
func TestChangeDuringTheStart(t *testing.T) {
	b, m, release := &fakeOwner{category: "state"}, newOpener(), make(chan struct{})
	vault := declare(b, "vault", "v1")
	open := vault.Open
	vault.Open = func(ctx context.Context) error { <-release; return open(ctx) }
	needy := func(version string) Resource {
		d := declare(b, "store", version)
		d.SecretStore = vault.Target
		return d
	}
	updates := make(chan []Resource)
	done, end := startUpdated(t, m, updates, vault, needy("v1"))
	updates <- []Resource{vault, needy("v2")}
	updates <- []Resource{vault, needy("v2")} // it is received after the first one has had its effect
	close(release)
	select {
	case <-done:
	case <-time.After(time.Minute):
		require.Fail(t, "the start does not end")
	}
	require.NoError(t, end())
}

// A mistake in a changed file must not end the sidecar, even in strict mode.
func TestAFailingUpdateLeavesTheOldComponentInUse(t *testing.T) {
	b := &fakeOwner{category: "state", failures: map[string]int{}, err: errors.New("down")}
	m := newOpener()
	m.Strict = true
	outdated := make(chan string, 10)
	m.ReportOutdated = func(text string) { outdated <- text }
	updates := make(chan []Resource)
	done, end := startUpdated(t, m, updates, declare(b, "store", "v1"))
	<-done
	b.mu.Lock()
	b.failures["store"] = 1000
	b.mu.Unlock()
	newer := declare(b, "store", "v2")
	updates <- []Resource{newer}
	require.Eventually(t, func() bool {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.failures["store"] < 1000
	}, time.Minute, time.Millisecond)
	require.Empty(t, m.ready.Missing())
	require.NotContains(t, b.events(), "close store")
	require.Equal(t, "component store: down", <-outdated)

	b.mu.Lock()
	b.failures["store"] = 0
	b.mu.Unlock()
	require.Empty(t, <-outdated, "the new version is open")
	require.NoError(t, end())
	require.Empty(t, outdated)
}

func TestAPatientStrictStartWaitsForALateServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := errors.New("refused")
		b := &fakeOwner{category: "state", failures: map[string]int{"late": 3, "broken": 1000}, err: refused}
		run := func(name string) (opened []string, err error) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			o := newOpener()
			o.Strict = true
			o.Patience = 20 * time.Second
			err = o.Run(ctx, []Resource{declare(b, name, "v1")}, nil, func() {
				opened = b.events()
				time.AfterFunc(time.Second, cancel)
			})
			return opened, err
		}
		opened, err := run("late")
		require.NoError(t, err)
		require.Equal(t, []string{"open late"}, opened, "the start ends only when the component is open")

		began := time.Now()
		_, err = run("broken")
		require.ErrorIs(t, err, refused)
		require.WithinRange(t, time.Now(), began.Add(20*time.Second), began.Add(30*time.Second))
	})
}

func TestAnOpenComponentReportsTheMistakeInItsNewVersion(t *testing.T) {
	m := newOpener()
	done, end := startUpdated(t, m, make(chan []Resource), declare(&fakeOwner{category: "state"}, "store", "v1"))
	<-done

	m.SetIgnored([]instances.Component{{Name: "store", Problem: "unknown type"}})
	require.True(t, m.status()[0].Open)
	require.Equal(t, "unknown type", m.status()[0].Problem)

	m.SetIgnored(nil)
	require.Empty(t, m.status()[0].Problem)
	require.NoError(t, end())
}

// hanging returns a component whose Open fails after a delay.
func hanging(b *fakeOwner, name, version string, delay time.Duration) Resource {
	d := declare(b, name, version)
	d.Open = func(ctx context.Context) error {
		backoff.Sleep(ctx, delay)
		return errors.New("no response")
	}
	return d
}

// runStrictly runs a strict opener, gives it further lists, and returns its result. It gives up after an hour.
func runStrictly(t *testing.T, first []Resource, later ...[]Resource) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	o, updates := newOpener(), make(chan []Resource, len(later))
	o.Strict = true
	time.AfterFunc(time.Millisecond, func() {
		for _, list := range later {
			updates <- list
		}
	})
	return o.Run(ctx, first, updates, func() {})
}

func TestAStrictStartFailsAlthoughItsComponentHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeOwner{category: "state"}
		err := runStrictly(t, []Resource{hanging(b, "store", "v1", time.Second)}, []Resource{hanging(b, "store", "v2", time.Second)})
		require.ErrorContains(t, err, "component store (state.fake/v2) cannot be opened")
	})
}

func TestAStrictStartFailsWhileRemovedComponentsClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeOwner{category: "state"}
		store, removed := hanging(b, "store", "v1", time.Second), declare(b, "removed", "v1")
		removed.Close = func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}
		began := time.Now()
		require.ErrorContains(t, runStrictly(t, []Resource{store, removed}, []Resource{store}), "component store")
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestSecretStoresThatNeedEachOtherFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &fakeOwner{category: "secretstores"}
		one, other, needy := hanging(b, "one", "v1", 0), hanging(b, "other", "v1", 0), declare(b, "needy", "v1")
		one.SecretStore = other.Target
		other.SecretStore = one.Target
		needy.SecretStore = one.Target
		require.ErrorContains(t, runStrictly(t, []Resource{needy, one, other}), "cannot be opened")
	})
}

func TestAnAddedComponentThatCannotConnectLeavesAPodReady(t *testing.T) {
	for stayReady, missing := range map[bool][]string{true: nil, false: {"component cache: down"}} {
		synctest.Test(t, func(t *testing.T) {
			b := &fakeOwner{category: "state", failures: map[string]int{"cache": 1000}, err: errors.New("down")}
			m := newOpener()
			m.StayReady = stayReady
			updates := make(chan []Resource)
			done, end := startUpdated(t, m, updates, declare(b, "store", "v1"))
			<-done
			updates <- []Resource{declare(b, "store", "v1"), declare(b, "cache", "v1")}
			synctest.Wait()
			require.Equal(t, missing, m.ready.Missing())
			require.EqualError(t, b.notOpen["cache"], "down", "its own calls get the reason")
			require.NoError(t, end())
		})
	}
}
