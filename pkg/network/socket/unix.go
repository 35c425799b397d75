package socket

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"
)

// This file listens on unix domain sockets. It replaces socket files that
// killed processes left behind.

// maxPath is the maximum length of a socket's path on all systems, in bytes.
const maxPath = 103

// UnixPath returns the path of a sidecar's socket. The protocol is "http" or "grpc".
func UnixPath(dir, appID, protocol string) string {
	return filepath.Join(dir, "dapr-"+appID+"-"+protocol+".socket")
}

// ListenUnix listens on a socket. It replaces the socket of a process that has ended, but
// returns an error if another process uses the socket or the file is not a socket.
// Closing the listener removes the file.
func ListenUnix(path string) (net.Listener, error) {
	if len(path) > maxPath {
		return nil, fmt.Errorf("unix socket %s: the path has %d bytes, but the maximum is %d: choose a shorter --unix-domain-socket", path, len(path), maxPath)
	}
	if err := removeStale(path); err != nil {
		return nil, fmt.Errorf("unix socket %s: %w", path, err)
	}
	l, err := net.Listen("unix", path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("unix socket %s: the directory does not exist: create it or choose another --unix-domain-socket", path)
	case err != nil:
		return nil, fmt.Errorf("unix socket %s: %w", path, err)
	}
	return l, nil
}

func removeStale(path string) error {
	stale, err := StaleUnix(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, errNoSocket):
		return fmt.Errorf("%w: remove it or choose another --unix-domain-socket", err)
	case err != nil:
		return err
	case !stale:
		return errors.New("another process uses it: stop that process or choose another --unix-domain-socket")
	}
	return os.Remove(path)
}

var errNoSocket = errors.New("the file is not a socket")

// StaleUnix reports whether no process listens on the socket. The error wraps
// fs.ErrNotExist if there is no such file.
func StaleUnix(path string) (bool, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return false, err
	}
	if info.Mode()&fs.ModeSocket == 0 {
		return false, errNoSocket
	}
	conn, err := net.Dial("unix", path)
	switch {
	case err == nil:
		conn.Close()
		return false, nil
	case errors.Is(err, syscall.EAGAIN): // a process listens, but its queue is full
		return false, nil
	case errors.Is(err, fs.ErrPermission):
		return false, err
	}
	return true, nil
}
