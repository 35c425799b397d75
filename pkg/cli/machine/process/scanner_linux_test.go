package process

import (
	"fmt"
	"math"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"
)

// sleeper starts a process in a session of its own, and returns its ID.
func sleeper(t *testing.T, env []string) int {
	t.Helper()
	cmd := exec.Command("sleep", "3600")
	cmd.Env = env
	cmd.SysProcAttr = OwnSession()
	require.NoError(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return cmd.Process.Pid
}

// lastingScanner has a snapshot that does not expire before the next scan.
func lastingScanner(t *testing.T) *scanner {
	t.Helper()
	s := new(scanner)
	_, err := s.candidates(Footprint{Run: uuid.NewString()})
	require.NoError(t, err)
	s.listed = time.Now().Add(time.Hour)
	return s
}

func TestAScanSkipsOnlyKnownStrangers(t *testing.T) {
	f := Footprint{Run: uuid.NewString()}
	stranger := sleeper(t, Footprint{Run: uuid.NewString()}.Mark(nil))
	older := sleeper(t, f.Mark(nil))
	s := lastingScanner(t)
	newer := sleeper(t, f.Mark(nil))

	candidates, err := s.candidates(f)
	require.NoError(t, err)
	require.NotContains(t, candidates, stranger)
	app, _, err := s.find(f)
	require.NoError(t, err)
	require.ElementsMatch(t, []int{older, newer}, app)
}

func TestAProgramIsFoundThatASnapshotHasSeenBeforeItsExec(t *testing.T) {
	f := Footprint{Run: uuid.NewString()}
	f.App = sleeper(t, f.Mark(nil))
	f.Sidecar = sleeper(t, f.Mark(nil))
	s := lastingScanner(t)
	s.snapshot[f.App] = origin{group: syscall.Getpgrp()}
	s.snapshot[f.Sidecar] = origin{group: syscall.Getpgrp()}

	app, sidecar, err := s.find(f)
	require.NoError(t, err)
	require.Equal(t, []int{f.App}, app)
	require.Equal(t, []int{f.Sidecar}, sidecar)
}

func TestAReusedProcessIDIsFoundWhenTheSnapshotHasExpired(t *testing.T) {
	f := Footprint{Run: uuid.NewString()}
	pid := sleeper(t, f.Mark(nil))
	s := &scanner{listed: time.Now().Add(-2 * snapshotTTL), snapshot: map[int]origin{pid: {}}}

	app, _, err := s.find(f)
	require.NoError(t, err)
	require.Equal(t, []int{pid}, app)
}

func TestASnapshotForgetsAProcessThatHasEnded(t *testing.T) {
	const ended = math.MaxInt32
	s := lastingScanner(t)
	s.snapshot[ended] = origin{}

	_, err := s.candidates(Footprint{Run: uuid.NewString()})
	require.NoError(t, err)
	require.NotContains(t, s.snapshot, ended)
}

// The app starts a process in another session when it is asked to end, and then exits.
func TestEndFindsWhatTheAppStartsAsItEnds(t *testing.T) {
	f := NewFootprint(t.TempDir(), time.Minute, nil)
	app := exec.Command("sh", "-c", `trap 'setsid sleep 3600 & echo $!; exit' TERM; echo 0; while :; do sleep 1; done`)
	app.Env = f.Mark(os.Environ())
	app.SysProcAttr = OwnSession()
	output, err := app.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, app.Start())
	defer app.Wait()
	f.App = app.Process.Pid
	var stray int
	_, err = fmt.Fscanln(output, &stray) // the trap is set
	require.NoError(t, err)

	require.NoError(t, (&Supervisor{footprint: f, scanner: new(scanner)}).End(t.Context()))
	_, err = fmt.Fscanln(output, &stray)
	require.NoError(t, err)
	require.False(t, Alive(stray))
}
