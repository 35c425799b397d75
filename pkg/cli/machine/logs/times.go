package logs

import (
	"bufio"
	"encoding/binary"
	"io"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strings"
	"time"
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

// markReader tells the times of the lines of one file, in their order.
type markReader struct {
	// file is nil if there are no marks.
	file  *os.File
	marks *bufio.Reader
	time  time.Time
}

// openMarks returns a reader for the lines from an offset on.
func openMarks(path string, offset int64) *markReader {
	f, err := os.OpenInRoot(filepath.Dir(path), filepath.Base(path))
	if err != nil {
		return new(markReader)
	}
	size, _ := f.Seek(0, io.SeekEnd) // else there are none
	later := sort.Search(int(size/markSize), func(i int) bool {
		var mark [markSize]byte
		_, err := f.ReadAt(mark[:], int64(i)*markSize)
		_, start := decodeMark(mark[:])
		return err != nil || start > offset
	})
	return &markReader{file: f, marks: bufio.NewReader(io.NewSectionReader(f, int64(max(later-1, 0))*markSize, size))}
}

func decodeMark(mark []byte) (millis, offset int64) {
	return int64(binary.BigEndian.Uint64(mark)), int64(binary.BigEndian.Uint64(mark[markSize/2:]))
}

// of returns the time of the line at an offset, or zero.
func (m *markReader) of(offset int64) time.Time {
	for m.file != nil {
		mark, err := m.marks.Peek(markSize)
		if err != nil {
			break
		}
		millis, start := decodeMark(mark)
		if start > offset {
			break
		}
		m.time = time.UnixMilli(millis)
		_, _ = m.marks.Discard(markSize) // it is in the buffer
	}
	return m.time
}

func (m *markReader) close() {
	if m.file != nil {
		_ = m.file.Close() // it has only read
	}
}

// findTime returns the last file that has begun before a time, or "". offset is -1 if it has no later line.
func findTime(dir, owner string, at time.Time) (path string, offset int64) {
	entries, _ := os.ReadDir(dir) // else there is no log
	// By name, the older file of a run comes before the newer one.
	for _, e := range slices.Backward(entries) {
		name, isTimes := strings.CutSuffix(e.Name(), timesSuffix)
		if id, _, ok := splitLogName(name); !isTimes || !ok || id != owner {
			continue
		}
		marks, _ := os.ReadFile(filepath.Join(dir, e.Name())) // else it was removed
		number := func(i int) int64 { return int64(binary.BigEndian.Uint64(marks[i:])) }
		if len(marks) < markSize || number(0) > at.UnixMilli() {
			continue
		}
		for i := 0; i+markSize <= len(marks); i += markSize {
			if number(i) >= at.Add(-markEvery).UnixMilli() {
				return filepath.Join(dir, name), number(i + markSize/2)
			}
		}
		return filepath.Join(dir, name), -1
	}
	return "", 0
}
