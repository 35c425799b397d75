// Package process starts the programs of a run, finds all processes that belong to it, and ends them,
// also if the CLI was killed.
package process

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"time"
)

// Process is a program of a run. Its output is copied in the background.
type Process struct {
	// PID is the process id.
	PID int
	// Done is closed when the program has ended.
	Done chan struct{}
	// State is valid after Done is closed.
	State *os.ProcessState
	// copied is closed when its output is copied too.
	copied chan struct{}
	output sync.WaitGroup
}

// Launch starts cmd and copies its output to the writers. If stderr is nil, both outputs go
// to stdout.
//
// It does not use the pipes of exec.Cmd. With these, Wait would not return while another
// process holds them open, such as a daemon that the app started.
func Launch(g *Supervisor, of Part, cmd *exec.Cmd, stdout, stderr io.Writer) (*Process, error) {
	p := &Process{Done: make(chan struct{}), copied: make(chan struct{})}
	outR, outW, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	errR, errW := outR, outW
	if stderr != nil {
		if errR, errW, err = os.Pipe(); err != nil {
			return nil, errors.Join(fmt.Errorf("make a pipe: %w", err), outR.Close(), outW.Close())
		}
	}
	cmd.Stdout, cmd.Stderr = outW, errW
	err = g.start(of, cmd)
	_, _ = outW.Close(), errW.Close() // the program has its own copies
	if err != nil {
		_, _ = outR.Close(), errR.Close()
		return nil, err
	}
	p.copy(g.session, stdout, outR)
	if stderr != nil {
		p.copy(g.session, stderr, errR)
	}
	p.follow(cmd)
	return p, nil
}

// Start starts cmd with the outputs that it has.
func Start(g *Supervisor, of Part, cmd *exec.Cmd) (*Process, error) {
	cmd.WaitDelay = time.Second // as in Drain
	if err := g.start(of, cmd); err != nil {
		return nil, err
	}
	p := &Process{Done: make(chan struct{}), copied: make(chan struct{})}
	p.follow(cmd)
	return p, nil
}

func (p *Process) follow(cmd *exec.Cmd) {
	p.PID = cmd.Process.Pid
	go func() {
		_ = cmd.Wait() // the state has the result
		p.State = cmd.ProcessState
		close(p.Done)
		p.output.Wait()
		close(p.copied)
	}()
}

func (p *Process) copy(s *Session, to io.Writer, from *os.File) {
	release := s.keepOpen(from)
	p.output.Go(func() {
		defer release()
		// If the writer fails, read the rest anyway: a full pipe would block the program.
		if _, err := io.Copy(to, from); err != nil {
			_, _ = io.Copy(io.Discard, from)
		}
		_ = from.Close()
	})
}

// Ended reports whether the program has ended.
func (p *Process) Ended() bool {
	select {
	case <-p.Done:
		return true
	default:
		return false
	}
}

// Drain waits until the program has ended and its output is copied, but not longer than a
// second: another process may hold the pipe open.
func (p *Process) Drain() {
	for range 20 { // in steps, so that a stall of this process does not use up the time
		select {
		case <-p.copied:
			return
		case <-time.After(50 * time.Millisecond):
		}
	}
}
