package appimage

import (
	"archive/tar"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
)

// maxAccountsSize limits /etc/passwd and /etc/group of an image, in bytes.
const maxAccountsSize = 1 << 20

// resolveUser returns the user of an image, such as "node" or "1000:staff". It reads the image's files only for a name.
func resolveUser(written string, read func(path string) ([]byte, error)) (mapping.User, error) {
	name, group, _ := strings.Cut(written, ":")
	if number, err := strconv.Atoi(name); err == nil || name == "" || name == "root" {
		return mapping.User{IsRoot: number == 0}, nil
	}
	// These are the fields of a line: name, password, number, and for a user that of its group.
	account, err := findAccount(name, "/etc/passwd", read)
	if err != nil {
		return mapping.User{}, err
	}
	user := mapping.User{ID: toNumber(account[2]), Group: toNumber(account[3])}
	if user.ID == nil || *user.ID == 0 {
		return mapping.User{IsRoot: true}, nil
	}
	if group == "" {
		return user, nil
	}
	if user.Group = toNumber(group); user.Group != nil {
		return user, nil
	}
	if account, err = findAccount(group, "/etc/group", read); err != nil {
		return mapping.User{}, err
	}
	user.Group = toNumber(account[2])
	return user, nil
}

// findAccount returns at least four fields of the line with a name.
func findAccount(name, path string, read func(path string) ([]byte, error)) ([]string, error) {
	text, err := read(path)
	if err != nil {
		return nil, fmt.Errorf("the image's USER has the name %q, and its %s cannot be read, so write a number: %w", name, path, err)
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(line, ":"); len(fields) >= 4 && fields[0] == name && toNumber(fields[2]) != nil {
			return fields, nil
		}
	}
	return nil, fmt.Errorf("the image's USER has the name %q, which its %s lacks: create that account, or write a number", name, path)
}

// toNumber returns nil for a text that is no ID.
func toNumber(text string) *int64 {
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 32)
	if err != nil || number < 0 {
		return nil
	}
	return &number
}

// fileIn returns the first file of a tar archive whose name is wanted.
func fileIn(archive io.Reader, isWanted func(name string) bool) ([]byte, error) {
	files := tar.NewReader(archive)
	for {
		header, err := files.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil, fs.ErrNotExist
		case err != nil:
			return nil, err
		case isWanted(header.Name):
			return io.ReadAll(io.LimitReader(files, maxAccountsSize))
		}
	}
}
