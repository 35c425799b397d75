package dashboard

import (
	"io"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestLogFilter(t *testing.T) {
	f := &logFilter{search: regexp.MustCompile("(?i)hat"), origin: "app"}
	for _, piece := range []string{"== APP - shop == ERROR no H", "at left\r\n== DAPR == hat\n== APP == scarf\n== APP == hat without an end"} {
		io.WriteString(f, piece)
	}
	assert.Equal(t, logBatch{Lines: []logLine{{"app", "bad", "ERROR no ", "Hat", " left"}}}, f.take())

	io.WriteString(f, "\n"+strings.Repeat("== APP == hat\n", maxBatch)+"== APP == hat"+strings.Repeat("s", 3*maxLine)+"\n")
	batch := f.take()
	require.Len(t, batch.Lines, maxBatch)
	assert.Equal(t, 2, batch.Skipped)
	assert.Equal(t, strings.Repeat("s", maxLine-len("== APP == hat"))+"…", batch.Lines[maxBatch-1].After)
}

func TestLogOfPodsAtATime(t *testing.T) {
	f := &logFilter{inCluster: true, since: time.Date(2026, 1, 1, 0, 0, 2, 0, time.UTC)}
	io.WriteString(f, `a: time="2026-01-01T00:00:01Z" level=info msg=early`+"\n"+`a: {"time":"2026-01-01T00:00:02Z"}`+"\n")
	io.WriteString(f, strings.Repeat("a: later\n", linesAfter))
	lines := f.take().Lines
	require.Len(t, lines, linesAfter)
	assert.Contains(t, lines[0].Before, "00:00:02Z")
}
