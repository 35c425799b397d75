package logs

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
)

// The lines of an app have no time, so the merged log has a file of marks beside it. A mark is a time in Unix
// milliseconds and the size of the log at that time, as two big-endian numbers of 8 bytes.
const (
	timesSuffix = ".times-v1"
	markSize    = 16
	// markEvery is the shortest time between two marks. The lines after a mark were written within this time.
	markEvery = 20 * time.Millisecond
)

// mark notes the time of the next line. If that fails, the log is only harder to search. The caller holds the lock.
func (l *File) mark(now time.Time) {
	if now.Sub(l.marked) < markEvery {
		return
	}
	l.marked = now
	info, err := l.file.Stat()
	if err != nil {
		return
	}
	// It does not stay open, because a replica may rotate it.
	f, err := os.OpenFile(l.path+timesSuffix, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	_ = binary.Write(f, binary.BigEndian, [2]int64{now.UnixMilli(), info.Size()})
}

// Moment is a place in a log.
type Moment struct {
	// Before has the last lines before the place, and After the first ones from there on.
	Before, After []string
}

// At returns the lines that an app and its sidecar have printed around a time: at most before and after of them,
// each cut to maxLine bytes. It reads the run that was the latest then.
func At(l layout.Layout, appID string, at time.Time, before, after, maxLine int) (Moment, error) {
	path, offset := findTime(l.Logs(), appID, at)
	if path == "" {
		return Moment{}, fmt.Errorf("app %s has no log of that time", appID)
	}
	f, err := os.OpenInRoot(filepath.Dir(path), filepath.Base(path))
	if err != nil {
		return Moment{}, fmt.Errorf("open log: %w", err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Moment{}, fmt.Errorf("open log: %w", err)
	}
	if offset < 0 || offset > info.Size() {
		offset = info.Size()
	}
	head := io.NewSectionReader(f, 0, offset)
	if _, err := seekTail(head, before); err != nil {
		return Moment{}, fmt.Errorf("read log %s: %w", path, err)
	}
	earlier, err1 := readLines(head, before, maxLine)
	later, err2 := readLines(io.NewSectionReader(f, offset, info.Size()-offset), after, maxLine)
	return Moment{earlier, later}, errors.Join(err1, err2)
}

// findTime returns the last file that has begun before a time, or "". offset is -1 if it has no later line.
func findTime(folder, appID string, at time.Time) (path string, offset int64) {
	entries, _ := os.ReadDir(folder) // else there is no log
	// By name, the older file of a run comes before the newer one.
	for _, e := range slices.Backward(entries) {
		name, isTimes := strings.CutSuffix(e.Name(), timesSuffix)
		if id, _, ok := splitLogName(name); !isTimes || !ok || id != inFileName.Replace(appID) {
			continue
		}
		marks, _ := os.ReadFile(filepath.Join(folder, e.Name())) // else it was removed
		number := func(i int) int64 { return int64(binary.BigEndian.Uint64(marks[i:])) }
		if len(marks) < markSize || number(0) > at.UnixMilli() {
			continue
		}
		for i := 0; i+markSize <= len(marks); i += markSize {
			if number(i) >= at.Add(-markEvery).UnixMilli() {
				return filepath.Join(folder, name), number(i + markSize/2)
			}
		}
		return filepath.Join(folder, name), -1
	}
	return "", 0
}

func readLines(r io.Reader, n, maxLine int) (lines []string, err error) {
	scanner := bufio.NewScanner(r)
	scanner.Buffer(nil, logLimit)
	for len(lines) < n && scanner.Scan() {
		line := scanner.Bytes()
		lines = append(lines, string(line[:min(len(line), maxLine)]))
	}
	return lines, scanner.Err()
}
