package testapi

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// Timeline has the jumps of a World's clock. The zero value is the real time.
type Timeline struct{ jumps []jump }

type jump struct {
	offset time.Duration
	// at is the real time of the jump, or zero if that was not recorded.
	at time.Time
}

// ReadTimeline reads the jumps in the directory of a World, which need not run any more.
func ReadTimeline(dir string) (t Timeline, err error) {
	data, err := os.ReadFile(filepath.Join(dir, offsetFile))
	for line := range strings.Lines(string(data)) {
		offset, at, _ := strings.Cut(strings.TrimSpace(line), " ")
		n, _ := strconv.ParseInt(offset, 10, 64) // a line that is being written is too small
		j := jump{offset: time.Duration(n)}
		if len(t.jumps) > 0 { // the first offset is negative if the clock starts in the past
			j.offset = max(j.offset, t.Offset())
		}
		j.at, _ = time.Parse(time.RFC3339Nano, at) // see the field
		t.jumps = append(t.jumps, j)
	}
	return t, err
}

// Offset returns how far the clock is ahead.
func (t Timeline) Offset() time.Duration {
	if len(t.jumps) == 0 {
		return 0
	}
	return t.jumps[len(t.jumps)-1].offset
}

// Since returns the virtual time that has passed since a real time, such as one that a broker has recorded.
func (t Timeline) Since(past time.Time) time.Duration {
	var then time.Duration
	for _, j := range t.jumps {
		if j.at.Before(past) {
			then = j.offset
		}
	}
	return time.Since(past) + t.Offset() - then
}
