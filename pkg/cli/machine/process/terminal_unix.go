//go:build !windows

package process

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/creack/pty"
	"golang.org/x/sys/unix"
)

const (
	// terminalInterval is how soon the end of the app and a new size of the window are noticed.
	terminalInterval = 100 * time.Millisecond
	// maxTypedAhead is the number of reads, of up to 4 KiB each, that wait for an app that does not read. Further
	// input is dropped, so that Ctrl-C always works.
	maxTypedAhead = 256
	ctrlCKey      = 3
)

// Launch starts an app on a pseudo-terminal, and copies its output to out. Until the app ends, it gets each key at
// once. Process.Drain also waits until the user's terminal has its old settings.
func (t Terminal) Launch(g *Supervisor, cmd *exec.Cmd, out io.Writer) (*Process, error) {
	master, slave, err := pty.Open()
	if err != nil {
		return nil, fmt.Errorf("open a pseudo-terminal: %w", err)
	}
	_ = pty.InheritSize(t.In, master) // programs have a default
	cmd.Stdin, cmd.Stdout, cmd.Stderr = slave, slave, slave
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	err = g.start(AppPart, cmd)
	_ = slave.Close() // the program has its own copy
	if err != nil {
		return nil, errors.Join(err, master.Close())
	}
	p := &Process{Done: make(chan struct{}), copied: make(chan struct{})}
	release := g.session.keepOpen(master)
	p.output.Go(func() {
		defer release()
		var copying sync.WaitGroup
		keys := make(chan []byte, maxTypedAhead)
		copying.Go(func() { _, _ = io.Copy(out, master) }) // on Linux, the end is an error
		copying.Go(func() {
			for typed := range keys {
				_, _ = master.Write(typed) // it fails when the app has ended
			}
		})
		t.relay(p, master, keys)
		close(keys)
		copying.Wait()
		_ = master.Close()
	})
	p.follow(cmd)
	return p, nil
}

// relay reads keys until the app or the terminal ends. It touches the terminal only while this process is in the
// foreground: the system would stop it otherwise.
func (t Terminal) relay(app *Process, master *os.File, keys chan<- []byte) {
	fd := int(t.In.Fd())
	var old *unix.Termios // nil while the terminal has the shell's settings
	defer func() {
		if old != nil && inForeground(fd) {
			_ = unix.IoctlSetTermios(fd, setTermios, old) // it fails only for a closed terminal
		}
	}()
	for buf := make([]byte, 4096); !app.Ended(); {
		if !inForeground(fd) {
			old = nil // the shell has taken the terminal back
			time.Sleep(terminalInterval)
			continue
		}
		if old == nil {
			old = passKeys(fd)
		}
		_ = pty.InheritSize(t.In, master) // the app gets a signal only if the size is new
		// On macOS, poll does not work for terminals.
		var readable unix.FdSet
		readable.Set(fd)
		timeout := unix.NsecToTimeval(terminalInterval.Nanoseconds())
		if n, _ := unix.Select(fd+1, &readable, nil, nil, &timeout); n <= 0 {
			continue
		}
		n, err := t.In.Read(buf)
		if err != nil {
			return
		}
		select {
		case keys <- t.forApp(buf[:n]):
		default:
		}
	}
}

// forApp returns a copy of the keys, without each Ctrl-C that the app does not get.
func (t Terminal) forApp(typed []byte) []byte {
	return slices.DeleteFunc(bytes.Clone(typed), func(key byte) bool { return key == ctrlCKey && !t.OnCtrlC() })
}

func inForeground(fd int) bool {
	group, err := unix.IoctlGetInt(fd, unix.TIOCGPGRP)
	// Without a controlling terminal, there is no job control.
	return err != nil || group == unix.Getpgrp()
}

// passKeys turns off echo, line editing and signals, which the pseudo-terminal does instead. It returns the old
// settings, or nil if the terminal is closed. Unlike raw mode, it leaves the output as it is, for the lines of other apps.
func passKeys(fd int) (old *unix.Termios) {
	old, err := unix.IoctlGetTermios(fd, getTermios)
	if err != nil {
		return nil
	}
	settings := *old
	settings.Iflag &^= unix.ICRNL | unix.INLCR | unix.IGNCR | unix.IXON
	settings.Lflag &^= unix.ECHO | unix.ECHONL | unix.ICANON | unix.ISIG | unix.IEXTEN
	settings.Cc[unix.VMIN], settings.Cc[unix.VTIME] = 1, 0
	_ = unix.IoctlSetTermios(fd, setTermios, &settings) // the next read fails too
	return old
}
