//go:build !windows

package process

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"
)

// watchdogBuffer is the number of bytes that can wait for a watchdog that is still starting. The default on macOS is
// only 8 KiB.
const watchdogBuffer = 256 << 10

// Session is what all runs of this process share: a second process, the watchdog, which ends
// the runs if this process is killed. The session sends messages to the watchdog through a
// socket. The end of the socket tells the watchdog that this process has ended.
type Session struct {
	watchdog *exec.Cmd
	// sending keeps the parts of a message together.
	sending sync.Mutex
	socket  *net.UnixConn
}

// message is what the watchdog reads, as JSON: a footprint, or the start or the end of a program's output.
type message struct {
	*Footprint
	// Keep is the ID of an output whose file descriptor comes with the message.
	Keep string `json:"keep,omitempty"`
	// Release is the ID of an output that has ended.
	Release string `json:"release,omitempty"`
}

// NewSession starts the watchdog with the given command. It does not wait until the watchdog
// reads from the socket.
func NewSession(watchdog, env []string) (*Session, error) {
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, fmt.Errorf("make a socket for the watchdog: %w", err)
	}
	defer theirs.Close()
	// Without a marker, the watchdog belongs to no run and is not ended with it.
	_, env = TakeMarker(env)
	cmd := exec.Command(watchdog[0], watchdog[1:]...)
	cmd.Env = env
	cmd.Stdin = theirs
	cmd.Dir = "/" // the user may want to delete or unmount the current directory
	cmd.SysProcAttr = OwnSession()
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(fmt.Errorf("start the watchdog: %w", err), ours.Close())
	}
	return &Session{watchdog: cmd, socket: ours}, nil
}

func socketPair() (*net.UnixConn, *os.File, error) {
	// macOS has no SOCK_CLOEXEC, so no process may start until both ends have the flag.
	syscall.ForkLock.RLock()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fds[0])
		syscall.CloseOnExec(fds[1])
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, nil, err
	}
	// The default sizes work too.
	_ = syscall.SetsockoptInt(fds[0], syscall.SOL_SOCKET, syscall.SO_SNDBUF, watchdogBuffer)
	_ = syscall.SetsockoptInt(fds[1], syscall.SOL_SOCKET, syscall.SO_RCVBUF, watchdogBuffer)
	ours, theirs := os.NewFile(uintptr(fds[0]), "session"), os.NewFile(uintptr(fds[1]), "watchdog")
	defer ours.Close() // the connection has a copy
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, nil, errors.Join(err, theirs.Close())
	}
	return conn.(*net.UnixConn), theirs, nil
}

// tell sends a footprint to the watchdog.
func (s *Session) tell(f Footprint) error {
	if err := s.send(message{Footprint: &f}, nil); err != nil {
		return fmt.Errorf("tell the watchdog: %w", err)
	}
	return nil
}

// keepOpen gives the watchdog a copy of the reading end of a program's output, until release is called. Otherwise each
// write of the program would fail once this process is killed, and with it the work that the program is finishing.
// Errors are ignored, because the run continues without a watchdog.
func (s *Session) keepOpen(output *os.File) (release func()) {
	id := uuid.NewString()
	if raw, err := output.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = s.send(message{Keep: id}, syscall.UnixRights(int(fd))) })
	}
	return func() { _ = s.send(message{Release: id}, nil) }
}

func (s *Session) send(m message, rights []byte) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	s.sending.Lock()
	defer s.sending.Unlock()
	n, _, err := s.socket.WriteMsgUnix(text, rights, nil)
	if err == nil && n < len(text) {
		_, err = s.socket.Write(text[n:])
	}
	return err
}

// Close ends the watchdog. It kills it, because the watchdog may still be starting.
func (s *Session) Close() error {
	err := s.watchdog.Process.Kill()
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	_ = s.watchdog.Wait() // killed, as it should be
	return errors.Join(err, s.socket.Close())
}

// Watch is the work of the watchdog. It reads the footprints of runs from r, the standard
// input. When r ends, the CLI was killed, and Watch ends all runs. Meanwhile it discards their output.
func Watch(ctx context.Context, r io.Reader) error {
	renameProcess()
	runs, outputs := readSession(r)
	for _, output := range outputs {
		// Nothing waits for the end of an output, because a process outside the run may hold it open.
		go func() {
			defer output.Close()
			_, _ = io.Copy(io.Discard, output)
		}()
	}
	PauseEvents(ctx, slices.Collect(maps.Values(runs)))
	var group errgroup.Group
	for _, f := range runs {
		group.Go(func() error { return (&Supervisor{footprint: f}).End(ctx) })
	}
	err := group.Wait()
	for _, f := range runs {
		if f.Temporary != "" {
			err = errors.Join(err, os.RemoveAll(f.Temporary))
		}
	}
	return err
}

// readSession reads messages until r ends, and returns the runs and outputs that have not ended, by their IDs.
func readSession(r io.Reader) (runs map[string]Footprint, outputs map[string]*os.File) {
	runs = make(map[string]Footprint)
	outputs = make(map[string]*os.File)
	var received fileReceiver
	if file, ok := r.(*os.File); ok {
		conn, _ := net.FileConn(file) // any other input carries only footprints
		if socket, ok := conn.(*net.UnixConn); ok {
			defer socket.Close()
			received.socket = socket
			r = &received
		}
	}
	for dec := json.NewDecoder(r); ; {
		var m message
		err := dec.Decode(&m)
		switch {
		case err != nil:
			return runs, outputs
		case m.Footprint != nil && m.Ended:
			delete(runs, m.Run)
		case m.Footprint != nil:
			runs[m.Run] = *m.Footprint
		case m.Keep != "" && len(received.files) > 0:
			outputs[m.Keep] = received.files[0]
			received.files = received.files[1:]
		case outputs[m.Release] != nil:
			outputs[m.Release].Close()
			delete(outputs, m.Release)
		}
	}
}

// fileReceiver reads from a socket, and collects the files that come with the bytes, in their order.
type fileReceiver struct {
	socket *net.UnixConn
	files  []*os.File
}

func (r *fileReceiver) Read(p []byte) (int, error) {
	const descriptorSize = 4
	control := make([]byte, syscall.CmsgSpace(descriptorSize)) // a read never spans two messages with a file
	n, controlSize, _, _, err := r.socket.ReadMsgUnix(p, control)
	if err != nil {
		return 0, err
	}
	// The kernel wrote the control messages, so they are valid.
	messages, _ := syscall.ParseSocketControlMessage(control[:controlSize])
	for i := range messages {
		fds, _ := syscall.ParseUnixRights(&messages[i])
		for _, fd := range fds {
			r.files = append(r.files, os.NewFile(uintptr(fd), "output"))
		}
	}
	return n, nil
}
