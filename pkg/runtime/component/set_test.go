package component

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// fake is a component that counts how often it was closed.
type fake struct {
	version string
	closed  atomic.Int32
}

func (f *fake) Close() error {
	f.closed.Add(1)
	return nil
}

func newSet(open func(context.Context, Spec) (*fake, error)) *Set[*fake] {
	return NewSet(Kind[*fake]{
		Category: "state", Check: func(Spec) error { return nil }, Open: open, Log: telemetry.Discard(),
		Capabilities: func(f *fake) []string { return []string{f.version} },
	})
}

func openFake(_ context.Context, s Spec) (*fake, error) {
	if s.Version == "" {
		return nil, errors.New("down")
	}
	return &fake{version: s.Version}, nil
}

func TestSetMissingComponent(t *testing.T) {
	s := newSet(openFake)
	_, err := s.Get("a")
	require.EqualError(t, err, "there is no component a")

	s.NotOpen("a", errors.New("starting"))
	_, err = s.Get("a")
	var missing *MissingError
	require.ErrorAs(t, err, &missing)
	require.EqualError(t, missing.Reason, "starting")
	require.Equal(t, []string{"a"}, missing.Declared)
	require.True(t, s.Declared("a"))
	require.Nil(t, s.Capabilities("a"))

	require.NoError(t, s.Open(t.Context(), Spec{Name: "a", Version: "v1"}))
	require.Equal(t, []string{"v1"}, s.Capabilities("a"))
	require.NoError(t, s.Close(t.Context(), "a"))
	require.False(t, s.Declared("a"))
	require.Empty(t, s.Names())
}

func TestFollow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSet(openFake)
		require.NoError(t, s.Open(t.Context(), Spec{Name: "a", Version: "v1"}))
		var running sync.Map
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			s.Follow(ctx, func(ctx context.Context, name string, f *fake) {
				running.Store(name+f.version, true)
				<-ctx.Done()
				require.Zero(t, f.closed.Load(), "the component is closed later")
				running.Delete(name + f.version)
			})
		}()
		names := func() (names []string) {
			synctest.Wait()
			running.Range(func(name, _ any) bool {
				names = append(names, name.(string))
				return true
			})
			slices.Sort(names)
			return names
		}
		require.Equal(t, []string{"av1"}, names())
		require.NoError(t, s.Open(t.Context(), Spec{Name: "b", Version: "v1"}))
		require.NoError(t, s.Open(t.Context(), Spec{Name: "a", Version: "v2"}))
		require.Equal(t, []string{"av2", "bv1"}, names())
		require.NoError(t, s.Close(t.Context(), "b"))
		require.Equal(t, []string{"av2"}, names())
		stop()
		<-ended
		require.Empty(t, names())
	})
}

func TestSetReplace(t *testing.T) {
	s := newSet(openFake)
	require.NoError(t, s.Open(t.Context(), Spec{Name: "a", Version: "v1"}))
	running, err := s.Get("a")
	require.NoError(t, err)
	old := running.Component

	require.EqualError(t, s.Open(t.Context(), Spec{Name: "a"}), "down")
	require.Equal(t, []string{"v1"}, s.Capabilities("a"))

	replaced := make(chan error)
	go func() { replaced <- s.Open(t.Context(), Spec{Name: "a", Version: "v2"}) }()
	require.Eventually(t, func() bool { return s.Capabilities("a")[0] == "v2" }, time.Minute, time.Millisecond)
	require.Zero(t, old.closed.Load(), "a call still uses the component")
	running.Release()
	require.NoError(t, <-replaced)
	require.EqualValues(t, 1, old.closed.Load())
}

func TestSetDriverHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var started atomic.Int32
		late, leave := new(fake), make(chan struct{})
		s := newSet(func(context.Context, Spec) (*fake, error) {
			started.Add(1)
			<-leave
			return late, nil
		})
		open := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
			defer cancel()
			return s.Open(ctx, Spec{Name: "a", Version: "v1"})
		}
		start := time.Now()
		require.EqualError(t, open(), "no response within 300ms: context deadline exceeded")
		require.Equal(t, 300*time.Millisecond, time.Since(start))
		require.ErrorContains(t, open(), "the previous attempt has not ended")
		require.EqualValues(t, 1, started.Load())

		close(leave)
		synctest.Wait()
		require.EqualValues(t, 1, late.closed.Load(), "Open has returned already")
		require.False(t, s.Declared("a"))
	})
}

func TestSetDriverPanics(t *testing.T) {
	s := newSet(func(context.Context, Spec) (*fake, error) { panic("nil map") })
	require.EqualError(t, s.Open(t.Context(), Spec{Name: "a"}), "the driver failed: nil map")
}
