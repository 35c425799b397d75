//go:build !windows

package process

import (
	"io"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
)

// An app that restarts all day must not use up the watchdog's file descriptors.
func TestTheWatchdogHasOnlyTheOutputsOfRunningPrograms(t *testing.T) {
	noKeys, err := os.Open(os.DevNull)
	require.NoError(t, err)
	defer noKeys.Close()
	for name, launch := range map[string]func(*Supervisor, *exec.Cmd) (*Process, error){
		"pipe": func(s *Supervisor, cmd *exec.Cmd) (*Process, error) { return Launch(s, AppPart, cmd, io.Discard, nil) },
		"terminal": func(s *Supervisor, cmd *exec.Cmd) (*Process, error) {
			return Terminal{In: noKeys}.Launch(s, cmd, io.Discard)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ours, theirs, err := socketPair()
			require.NoError(t, err)
			defer theirs.Close()
			s, err := NewSupervisor(Footprint{Run: "run"}, &Session{socket: ours, handover: &handover{runs: map[string]Footprint{}, outputs: map[string]*os.File{}}})
			require.NoError(t, err)
			for range 3 {
				p, err := launch(s, exec.Command("true"))
				require.NoError(t, err)
				<-p.copied
			}
			running := exec.Command("sleep", "3600")
			p, err := launch(s, running)
			require.NoError(t, err)
			defer func() {
				require.NoError(t, running.Process.Kill())
				<-p.copied // until then, the terminal reads noKeys
			}()
			require.NoError(t, ours.Close())

			runs, outputs := readSession(theirs)
			require.Equal(t, running.Process.Pid, runs["run"].App)
			require.Len(t, outputs, 1)
			for _, output := range outputs {
				require.NoError(t, output.Close())
			}
		})
	}
}
