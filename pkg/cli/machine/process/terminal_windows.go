package process

import (
	"errors"
	"io"
	"os/exec"
)

// Launch returns errors.ErrUnsupported: the apps of a run have no console with a window.
func (Terminal) Launch(*Supervisor, *exec.Cmd, io.Writer) (*Process, error) {
	return nil, errors.ErrUnsupported
}
