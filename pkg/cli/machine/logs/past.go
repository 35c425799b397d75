package logs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// This file reads an app's past lines, across its runs and the rotations of their logs.

// errEnough ends a reading that needs no more lines.
var errEnough = errors.New("enough lines")

// runsOf returns the paths of the logs with all lines of an app, the oldest run first.
func runsOf(l layout.Layout, appID string) (paths []string) {
	entries, _ := os.ReadDir(l.Logs()) // Otherwise there is no log.
	for _, e := range entries {
		if owner, _, ok := splitLogName(e.Name()); ok && owner == ownerName(l, appID) {
			paths = append(paths, filepath.Join(l.Logs(), strings.TrimSuffix(e.Name(), olderSuffix)))
		}
	}
	return slices.Compact(paths)
}

// EarlierLines returns the last n lines of the runs before an app's latest one, the oldest first.
func EarlierLines(l layout.Layout, appID string, n int) (lines []Line, err error) {
	runs := runsOf(l, appID)
	for i := len(runs) - 2; i >= 0 && len(lines) < n; i-- {
		var ofRun []Line
		err := readRun(runs[i], n-len(lines), func(line Line) error {
			ofRun = append(ofRun, line)
			return nil
		})
		if err != nil {
			return lines, err
		}
		lines = append(ofRun, lines...)
	}
	return lines, nil
}

// readRun passes the last lines of a run to visit, or all if tail is negative. A run whose log was just removed has none.
func readRun(path string, tail int, visit func(Line) error) error {
	r, err := openLogReader(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer func() { _ = r.close() }() // It has only read.
	if tail >= 0 {
		if err := r.seekTail(tail); err != nil {
			return fmt.Errorf("read log %s: %w", path, err)
		}
	}
	_, err = r.eachLine(visit)
	return err
}

// ReadFrom passes the lines of an app and its sidecar from a time on to visit, until that returns false. It begins up to
// before lines earlier, and continues in later runs. It is an error if no run has a log from that time or before it.
func ReadFrom(l layout.Layout, appID string, at time.Time, before int, visit func(Line) bool) error {
	path, offset := findTime(l.Logs(), ownerName(l, appID), at)
	if path == "" {
		return fmt.Errorf("app %s has no log of that time", appID)
	}
	next := func(line Line) error {
		if !visit(line) {
			return errEnough
		}
		return nil
	}
	err := readFromOffset(path, offset, before, next)
	for _, later := range runsOf(l, appID) {
		if err == nil && later > path { // The name of an older part is longer than that of its run.
			err = readRun(later, -1, next)
		}
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// readFromOffset reads the rest of a run, from some lines before an offset in one of its files. A negative offset is the end.
func readFromOffset(path string, offset int64, before int, visit func(Line) error) error {
	run, isOlderPart := strings.CutSuffix(path, olderSuffix)
	r, err := openLogReader(run)
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	defer func() { _ = r.close() }() // It has only read.
	if !isOlderPart && len(r.files) > 1 {
		_ = r.files[0].Close() // It was not read.
		r.files = r.files[1:]
	}
	if err := seekBefore(r.files[0], offset, before); err != nil {
		return fmt.Errorf("read log %s: %w", path, err)
	}
	_, err = r.eachLine(visit)
	return err
}

// seekBefore seeks to the start of the last n lines before an offset.
func seekBefore(f *os.File, offset int64, n int) error {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	if offset < 0 || offset > size {
		offset = size
	}
	head := io.NewSectionReader(f, 0, offset)
	if _, err := seekTail(head, n); err != nil {
		return err
	}
	from, _ := head.Seek(0, io.SeekCurrent) // It cannot fail.
	_, err = f.Seek(from, io.SeekStart)
	return err
}
