package logs

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

// fixture is two programs on one screen.
type fixture struct {
	screen, merged, files iostreams.Buffer
	console               *Console
	app, sidecar          *Output
}

func newFixture(color bool) *fixture {
	f := &fixture{}
	f.console = &Console{Color: color}
	f.app = &Output{Console: f.console, Prefix: "A| ", Style: "1", Screen: &f.screen, Log: &f.files, Merged: &f.merged}
	f.sidecar = &Output{Console: f.console, Prefix: "D| ", Style: "2", Screen: &f.screen, Log: &f.files, Merged: &f.merged}
	return f
}

func (o *Output) write(t *testing.T, text string) {
	t.Helper()
	n, err := o.Write([]byte(text))
	require.NoError(t, err)
	require.Equal(t, len(text), n)
}

// showsPrompt waits for a line without an end.
func (f *fixture) showsPrompt(t *testing.T, text string) {
	t.Helper()
	require.Eventually(t, func() bool { return strings.HasSuffix(f.screen.String(), text) }, time.Minute, time.Millisecond)
}

func TestLinesInPiecesStayWhole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(false)
		f.app.write(t, "one\ntw")
		f.sidecar.write(t, "other\r\n")
		f.app.write(t, "o\n\nthree")
		f.app.close()
		f.sidecar.close()
		want := "A| one\nD| other\nA| two\nA| \nA| three\n"
		require.Equal(t, want, f.screen.String())
		require.Equal(t, want, f.merged.String())
		require.Equal(t, "one\nother\ntwo\n\nthree\n", f.files.String())
	})
}

func TestPromptsAreShownAndKeptOnce(t *testing.T) {
	f := newFixture(false)
	f.app.write(t, "name? ")
	f.showsPrompt(t, "A| name? ")
	f.app.write(t, "age? ")
	f.showsPrompt(t, "A| name? age? ")
	f.app.write(t, "thanks\n")
	require.Equal(t, "A| name? age? thanks\n", f.screen.String())
	require.Equal(t, "A| name? age? thanks\n", f.merged.String())
}

func TestPromptIsPrintedAgainAfterOtherOutput(t *testing.T) {
	f := newFixture(false)
	f.app.write(t, "name? ")
	f.showsPrompt(t, "A| name? ")
	f.sidecar.write(t, "news\n")
	f.console.between(func() { f.screen.Write([]byte("status\n")) })
	f.app.write(t, "Ada\n")
	require.Equal(t, "A| name? \nD| news\nstatus\nA| name? Ada\n", f.screen.String())
	require.Equal(t, "D| news\nA| name? Ada\n", f.merged.String())
}

func TestColoursAreForTheScreenOnly(t *testing.T) {
	f := newFixture(true)
	f.app.write(t, "\x1b[31mred\x1b[0m\n")
	require.Equal(t, "\x1b[1mA| \x1b[0m\x1b[31mred\x1b[0m\n", f.screen.String())
	require.Equal(t, "A| red\n", f.merged.String())
	require.Equal(t, "red\n", f.files.String())
}

func TestTitlesAndLinksAreNotLogged(t *testing.T) {
	f := newFixture(true)
	f.app.write(t, "\x1b]0;npm start\x07\x1b]8;;http://localhost\x1b\\here\x1b]8;;\x1b\\\n")
	require.Equal(t, "here\n", f.files.String())
}

func TestLongLineIsSplit(t *testing.T) {
	f := newFixture(false)
	f.app.write(t, strings.Repeat("x", longestLine))
	f.app.write(t, "y\n")
	require.Equal(t, strings.Repeat("x", longestLine)+"\ny\n", f.files.String())
}

func TestOnlyWarningsOfTheSidecarAreShown(t *testing.T) {
	f := newFixture(true)
	f.sidecar.Filter = OnlyWarnings
	const text = "time=t level=info msg=\"level=error\"\n" +
		"time=t level=warning msg=slow\n" +
		"{\"level\":\"error\",\"msg\":\"x\"}\n" +
		"panic: x\n"
	f.sidecar.write(t, text+"time=t lev")
	time.Sleep(2 * promptDelay) // an incomplete line has no level yet
	f.sidecar.write(t, "el=debug\n")
	require.Equal(t, "\x1b[2mD| \x1b[0m\x1b[33mtime=t level=warning msg=slow\x1b[0m\n"+
		"\x1b[2mD| \x1b[0m\x1b[31m{\"level\":\"error\",\"msg\":\"x\"}\x1b[0m\n"+
		"\x1b[2mD| \x1b[0mpanic: x\n", f.screen.String())
	require.Equal(t, text+"time=t level=debug\n", f.files.String())
}

func TestRawOutputIsUnchanged(t *testing.T) {
	f := newFixture(true)
	f.app.Raw = true
	const text = "\x1b[31mred\x1b[0m\r\n\n50%\r\xff\x00no end"
	for i := range len(text) {
		f.app.write(t, text[i:i+1])
		require.Equal(t, text[:i+1], f.screen.String())
	}
	CloseOutputs([]*Output{f.app})
	require.Equal(t, text, f.screen.String())
	require.Contains(t, f.merged.String(), "A| red\n")
}

func TestOffersAppearInOrderAfterAPauseOfTheTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var console Console
		var shown, want []any
		resumed := make(chan struct{})
		line := func(_ string, args ...any) {
			<-resumed
			shown = append(shown, args...)
		}
		begun := time.Now()
		for i := range maxOffers + 10 {
			console.Offer(line, "%d", i)
			want = append(want, i)
		}
		require.Equal(t, drainTimeout, time.Since(begun))

		close(resumed)
		synctest.Wait()
		console.Offer(line, "%s", "later")
		require.Equal(t, append(want[:maxOffers], offersDropped, "later"), shown)
	})
}
