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
// socket. The end of the socket tells the watchdog that this process has ended. A watchdog that has died is replaced
// when the next message is due.
type Session struct {
	scanner scanner
	// mu keeps the parts of a message together, and protects the fields below.
	mu       sync.Mutex
	watchdog *exec.Cmd
	socket   *net.UnixConn
	*handover
}

// handover is what the successor of a dead watchdog needs.
type handover struct {
	command, env []string
	// runs and outputs are what the watchdog has been told, by their IDs.
	runs    map[string]Footprint
	outputs map[string]*os.File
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
	// Without a marker, the watchdog belongs to no run and is not ended with it.
	_, env = TakeMarker(env)
	s := &Session{handover: &handover{command: watchdog, env: env, runs: make(map[string]Footprint), outputs: make(map[string]*os.File)}}
	if err := s.startWatchdog(); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Session) startWatchdog() error {
	ours, theirs, err := socketPair()
	if err != nil {
		return fmt.Errorf("make a socket for the watchdog: %w", err)
	}
	defer theirs.Close()
	cmd := exec.Command(s.command[0], s.command[1:]...)
	cmd.Env = s.env
	cmd.Stdin = theirs
	cmd.Dir = "/" // the user may want to delete or unmount the current directory
	cmd.SysProcAttr = OwnSession()
	if err := cmd.Start(); err != nil {
		return errors.Join(fmt.Errorf("start the watchdog: %w", err), ours.Close())
	}
	s.watchdog = cmd
	s.socket = ours
	return nil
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
func (s *Session) tell(f Footprint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs[f.Run] = f
	if f.Ended {
		delete(s.runs, f.Run)
	}
	s.replaceAfter(s.send(message{Footprint: &f}, nil))
}

// keepOpen gives the watchdog a copy of the reading end of a program's output, until release is called. Otherwise each
// write of the program would fail once this process is killed, and with it the work that the program is finishing.
func (s *Session) keepOpen(output *os.File) (release func()) {
	id := uuid.NewString()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.outputs[id] = output
	s.replaceAfter(s.sendOutput(id, output))
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.outputs, id)
		s.replaceAfter(s.send(message{Release: id}, nil))
	}
}

// replaceAfter starts a new watchdog if a message could not be sent, and tells it all runs and outputs. If that fails
// too, the runs continue without a watchdog, and the next message tries again.
func (s *Session) replaceAfter(sendErr error) {
	if sendErr == nil || s.command == nil {
		return
	}
	_ = s.endWatchdog() // it has died already
	if s.startWatchdog() != nil {
		return
	}
	for _, f := range s.runs {
		_ = s.send(message{Footprint: &f}, nil)
	}
	for id, output := range s.outputs {
		_ = s.sendOutput(id, output)
	}
}

// sendOutput sends nothing for an output that is closed.
func (s *Session) sendOutput(id string, output *os.File) (sendErr error) {
	if raw, err := output.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { sendErr = s.send(message{Keep: id}, syscall.UnixRights(int(fd))) })
	}
	return sendErr
}

func (s *Session) send(m message, rights []byte) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	n, _, err := s.socket.WriteMsgUnix(text, rights, nil)
	if err == nil && n < len(text) {
		_, err = s.socket.Write(text[n:])
	}
	return err
}

// Close ends the watchdog.
func (s *Session) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.command = nil // the late end of an output must not start another
	return s.endWatchdog()
}

// endWatchdog kills the watchdog, because it may still be starting.
func (s *Session) endWatchdog() error {
	if s.watchdog == nil {
		return nil
	}
	err := s.watchdog.Process.Kill()
	if errors.Is(err, os.ErrProcessDone) {
		err = nil
	}
	_ = s.watchdog.Wait() // killed, as it should be
	s.watchdog = nil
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
	shared := new(scanner)
	for _, f := range runs {
		group.Go(func() error { return (&Supervisor{footprint: f, scanner: shared}).End(ctx) })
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
