//go:build !linux

package lint

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// unpack returns the command of a program in a temporary file, which release removes.
func unpack(ctx context.Context, name string, content io.Reader) (cmd *exec.Cmd, release func(), err error) {
	file, err := os.CreateTemp("", "*-"+layout.ExecutableName(name))
	if err != nil {
		return nil, nil, fmt.Errorf("unpack %s: %w", name, err)
	}
	release = func() { _ = os.Remove(file.Name()) } // the system cleans up its temporary directory too
	_, err = io.Copy(file, content)
	if err := errors.Join(err, file.Chmod(0o700), file.Close()); err != nil {
		release()
		return nil, nil, fmt.Errorf("unpack %s: %w", name, err)
	}
	return exec.CommandContext(ctx, file.Name()), release, nil
}
