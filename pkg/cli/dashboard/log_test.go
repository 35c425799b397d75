package dashboard

import (
	"io"
	"regexp"
	"strings"
	"testing"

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
