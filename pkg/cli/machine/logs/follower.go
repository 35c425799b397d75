package logs

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// Line is a line of the log that has the output of an app and its sidecar.
type Line struct {
	// Time is at most 20 ms before the line was printed. It is zero if the log has no times.
	Time time.Time
	// Text has the prefix of the program, and no line feed.
	Text string
}

// Follower reads the log of an app's latest run, and then those of its later runs. Call Close afterwards.
type Follower struct {
	Layout layout.Layout
	AppID  string
	// Tail is the number of past lines to read. Below 0 means all.
	Tail int

	reader   *logReader
	searched time.Time
}

// Read passes the new lines to visit. It is an error if the app has no log.
func (f *Follower) Read(visit func(Line)) error {
	if f.reader != nil {
		if err := f.readNew(visit); err != nil || time.Since(f.searched) < time.Second {
			return err
		}
	}
	f.searched = time.Now()
	path, err := latestLog(f.Layout, f.AppID)
	if err != nil || f.reader != nil && f.reader.path == path {
		return err
	}
	first := f.reader == nil
	f.Close()
	if f.reader, err = openLogReader(path); err == nil && first && f.Tail >= 0 {
		err = f.reader.seekTail(f.Tail)
	}
	if err != nil {
		return err
	}
	return f.readNew(visit)
}

// Close closes the files.
func (f *Follower) Close() {
	if f.reader != nil {
		_ = f.reader.close() // it has only read
	}
	f.reader = nil
}

func (f *Follower) readNew(visit func(Line)) error {
	_, err := f.reader.eachLine(func(l Line) error {
		visit(l)
		return nil
	})
	return err
}

// eachLine passes the complete lines that have not been read to visit, and returns their size in bytes.
func (r *logReader) eachLine(visit func(Line) error) (total int64, err error) {
	err = r.eachFile(func(file *os.File) error {
		from, err := file.Seek(0, io.SeekCurrent)
		if err != nil {
			return err
		}
		var refused error
		end, err := readLines(file, r.path, from, func(l Line) bool {
			refused = visit(l)
			return refused == nil
		})
		total += end - from
		_, failed := file.Seek(end, io.SeekStart)
		return errors.Join(err, refused, failed)
	})
	return total, err
}

// readLines passes the complete lines from an offset on to visit, until that returns false. It returns the offset
// after the last one. path names the log, of which file may be the older part.
func readLines(file *os.File, path string, offset int64, visit func(Line) bool) (end int64, err error) {
	info, err := file.Stat()
	if err != nil || info.Size() <= offset {
		return offset, err
	}
	if current, err := os.Stat(path); err != nil || !os.SameFile(current, info) {
		path += olderSuffix
	}
	times := openMarks(path+timesSuffix, offset)
	defer times.close()
	lines := bufio.NewReader(io.NewSectionReader(file, offset, info.Size()-offset))
	for {
		text, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return offset, nil
		} else if err != nil {
			return offset, err
		}
		line := Line{times.of(offset), string(bytes.TrimSuffix(text, []byte("\n")))}
		if offset += int64(len(text)); !visit(line) {
			return offset, nil
		}
	}
}
