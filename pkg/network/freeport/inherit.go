package freeport

import (
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
)

// Env is the environment variable with the names and file descriptors of inherited
// listeners, such as "http=3,grpc=4".
const Env = "DAPR_INHERITED_LISTENERS"

// Inherited holds the listeners that the parent process passed to this one. A nil
// *Inherited is empty. It is not safe for concurrent use.
type Inherited struct {
	listeners map[string]net.Listener
}

// Adopt opens the inherited listeners. The value comes from the environment variable Env. Call
// Adopt only once, because it closes the file descriptors.
func Adopt(value string) (*Inherited, error) {
	in := &Inherited{listeners: make(map[string]net.Listener)}
	for entry := range strings.SplitSeq(value, ",") {
		if entry == "" {
			continue
		}
		name, l, err := adopt(entry)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("%s=%s: %w", Env, value, err), in.Close())
		}
		in.listeners[name] = l
	}
	return in, nil
}

func adopt(entry string) (string, net.Listener, error) {
	name, number, _ := strings.Cut(entry, "=")
	fd, err := strconv.Atoi(number)
	if err != nil || fd < 3 || name == "" {
		return "", nil, fmt.Errorf("%q must be name=descriptor, with a file descriptor above 2", entry)
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close() // FileListener duplicates the descriptor
	l, err := net.FileListener(f)
	if err != nil {
		return "", nil, fmt.Errorf("file descriptor %d is not a listener: %w", fd, err)
	}
	return name, l, nil
}

// Listen returns the inherited listener with the name if it has the right port. Each
// listener is returned only once. Otherwise Listen opens a new listener.
func (in *Inherited) Listen(name, host string, port int, flag string) (net.Listener, error) {
	if in != nil {
		if l := in.listeners[name]; l != nil && Port(l) == port {
			delete(in.listeners, name)
			return l, nil
		}
	}
	return Listen(host, port, flag)
}

// Close closes the listeners that Listen has not returned.
func (in *Inherited) Close() error {
	if in == nil {
		return nil
	}
	var errs []error
	for name, l := range in.listeners {
		errs = append(errs, l.Close())
		delete(in.listeners, name)
	}
	return errors.Join(errs...)
}
