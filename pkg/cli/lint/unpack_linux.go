package lint

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"
)

// unpack returns the command of a program that it keeps in memory, so that it needs no writable directory.
func unpack(ctx context.Context, name string, content io.Reader) (cmd *exec.Cmd, release func(), err error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, nil, fmt.Errorf("unpack %s: %w", name, err)
	}
	file := os.NewFile(uintptr(fd), name)
	if _, err := io.Copy(file, content); err != nil {
		file.Close()
		return nil, nil, fmt.Errorf("unpack %s: %w", name, err)
	}
	cmd = exec.CommandContext(ctx, "/proc/self/fd/3") // the first of ExtraFiles
	cmd.Args[0] = name
	cmd.ExtraFiles = []*os.File{file}
	return cmd, func() { file.Close() }, nil
}
