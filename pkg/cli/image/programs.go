package image

import (
	"bytes"
	"debug/elf"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hyperdapr/dapr/embed"
)

// Programs opens a program of one platform by its name. If the file does not exist, the
// error is a *fs.PathError.
type Programs func(program string) (io.ReadCloser, error)

// machines maps the supported processors to Go's names.
var machines = map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64"}

// read returns a program and its processor.
func (p Programs) read(program string) (content []byte, architecture string, err error) {
	r, err := p(program)
	if err != nil {
		return nil, "", fmt.Errorf("find the program %s for Linux: %w; build it, and pass its directory with --bin-dir", program, err)
	}
	defer r.Close()
	if content, err = io.ReadAll(r); err != nil {
		return nil, "", fmt.Errorf("read the program %s: %w", program, err)
	}
	architecture, err = check(content)
	if err != nil {
		return nil, "", fmt.Errorf("the program %s %w", program, err)
	}
	return content, architecture, nil
}

// licences returns the file with the licences of the programs. Programs that were built
// without make do not have it.
func (p Programs) licences() ([]entry, error) {
	r, err := p(embed.Licences)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the licences: %w", err)
	}
	defer r.Close()
	text, err := io.ReadAll(r)
	if err != nil {
		return nil, fmt.Errorf("read the licences: %w", err)
	}
	return []entry{{path: "licenses/", mode: 0o755}, {path: "licenses/" + embed.Licences, mode: 0o644, content: text}}, nil
}

// check returns the processor of a program. Programs that need shared libraries are
// refused, because the image has none.
func check(program []byte) (architecture string, err error) {
	file, err := elf.NewFile(bytes.NewReader(program))
	if err != nil {
		return "", errors.New("is not a Linux program: build it with GOOS=linux, and pass its directory with --bin-dir")
	}
	architecture, known := machines[file.Machine]
	if !known {
		return "", fmt.Errorf("is for the processor %s; only amd64 and arm64 are supported", file.Machine)
	}
	for _, part := range file.Progs {
		if part.Type == elf.PT_INTERP {
			return "", errors.New("needs shared libraries, which the image does not contain: build it with CGO_ENABLED=0")
		}
	}
	return architecture, nil
}

// In finds programs in a directory. The directory contains either the programs of one
// platform, or the directories linux_amd64 and linux_arm64.
func In(directory string) ([]Programs, error) {
	info, err := os.Stat(directory)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return nil, &fs.PathError{Op: "read", Path: directory, Err: errors.New("it is not a directory")}
	}
	var all []Programs
	for _, platform := range []string{"linux_amd64", "linux_arm64"} {
		below := filepath.Join(directory, platform)
		if info, err := os.Stat(below); err == nil && info.IsDir() {
			all = append(all, inDir(below))
		}
	}
	if len(all) == 0 {
		all = append(all, inDir(directory))
	}
	return all, nil
}

func inDir(directory string) Programs {
	return func(program string) (io.ReadCloser, error) { return os.Open(filepath.Join(directory, program)) }
}
