//go:build !windows

package runner

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/instances"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/test/helpers/servers"
)

func TestDetachDoesNotWaitForever(t *testing.T) {
	closed, open := servers.FreePortNumber(t), servers.FreePortNumber(t)
	noPort := fmt.Sprintf("it does not listen on port %d", closed)
	for name, tt := range map[string]struct {
		app    []string
		change func(*RunOptions)
		// The time is over when the output has this text and this number of timers has been started.
		output string
		timers int
		reason string
	}{
		"wrong port":     {[]string{"wait"}, func(o *RunOptions) { o.AppPort = closed }, "", 1, noPort},
		"keeps crashing": {[]string{"crash"}, func(o *RunOptions) { o.AppPort, o.Restart = closed, RestartOnFailure }, "starts again", 1, noPort},
		"waits for a change": {
			nil,
			func(o *RunOptions) { o.Command, o.Watch = []string{"false"}, []string{t.TempDir()} },
			"starts again", 1, "it exits right after its start",
		},
		"never healthy": {
			[]string{"listen", fmt.Sprintf("127.0.0.1:%d", open), "wait"},
			func(o *RunOptions) { o.AppPort, o.Sidecar = open, o.Sidecar.With(sidecaroption.AppHealthCheck, "true") },
			"", 2, "it does not pass its health check",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			root := t.TempDir()
			shop, cart := testOptions(root, "shop", tt.app...), testOptions(root, "cart", "wait")
			tt.change(&shop)
			cart.DependsOn = map[string]Stage{"shop": Healthy}

			var pipe, screen iostreams.Buffer
			b := NewBackground(&pipe)
			timers := make(chan *time.Timer, 2)
			b.survival = time.Hour
			*b.afterFunc = func(d time.Duration, f func()) *time.Timer {
				assert.Equal(t, time.Minute, d)
				timer := time.AfterFunc(time.Hour, f)
				timers <- timer
				return timer
			}
			signals, done := make(chan os.Signal, 1), make(chan struct{})
			go func() {
				f := RunFile{Path: "dapr.yaml", Apps: []RunOptions{shop, cart}}
				_, err := RunTogether(t.Context(), f, Streams{Out: b, Err: b, Report: printer{b}, Background: b, Signals: signals})
				assert.NoError(t, err)
				close(done)
			}()
			waitShown(t, &pipe, tt.output)
			require.Eventually(t, func() bool { return len(timers) == tt.timers }, patience, 5*time.Millisecond)
			require.True(t, b.isAwaited())
			for range tt.timers {
				require.True(t, (<-timers).Reset(0), "the timer still runs")
			}
			waitShown(t, &pipe, string(gaveUp))
			require.Equal(t, gaveUp, copyStatus(&screen, &pipe))
			require.Contains(t, screen.String(), "failure: The app shop is not ready after a minute: "+tt.reason+
				". Nothing was stopped. To see the logs: dapr logs shop. To stop: dapr stop -f dapr.yaml\n")
			sidecars, err := instances.List(shop.Layout.Instances())
			require.NoError(t, err)
			require.Len(t, sidecars, 1)

			signals <- syscall.SIGINT
			<-done
			require.Equal(t, 1, strings.Count(screen.String(), "failure:"))
			require.Empty(t, pipe.String(), "the run writes nothing after Detach has returned")
			requireNothingLeft(t, shop.Layout)
		})
	}
}

func TestDetachStartsAnAppWhileTheOneBeforeItProvesItself(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	f := RunFile{Path: "dapr.yaml", Apps: []RunOptions{testOptions(root, "shop", "wait"), testOptions(root, "cart", "wait")}}
	var pipe iostreams.Buffer
	b := NewBackground(&pipe)
	b.survival = time.Hour
	signals, done := make(chan os.Signal, 1), make(chan struct{})
	go func() {
		_, err := RunTogether(t.Context(), f, Streams{Out: b, Err: b, Report: printer{b}, Background: b, Signals: signals})
		assert.NoError(t, err)
		close(done)
	}()
	waitShown(t, &pipe, `Started Dapr with app id "cart"`)
	require.True(t, b.isAwaited())
	signals <- syscall.SIGINT
	<-done
	requireNothingLeft(t, f.Apps[0].Layout)
}

func TestDetachReportsAnAppWithoutAPortThatFailsAtItsStart(t *testing.T) {
	t.Parallel()
	o := testOptions(t.TempDir(), "shop", "say", "no money", "exit", "7")
	var pipe iostreams.Buffer
	b := NewBackground(&pipe)
	b.survival = time.Hour
	code, err := Run(t.Context(), o, Streams{Out: b, Err: b, Report: printer{b}, Background: b})
	require.NoError(t, err)
	require.Equal(t, 7, code)
	require.Contains(t, pipe.String(), "The app exited with code 7. Its last lines:\n  no money")
	require.NotContains(t, pipe.String(), "up and running in the background")
	requireNothingLeft(t, o.Layout)
}
