package release

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// minHidden is the length in bytes of the shortest text that is hidden. A shorter one occurs in ordinary words and
// numbers, whose gaps would show it.
const minHidden = 4

// hide returns a replacer that removes secrets from a message. An app that rejects a secret may log it, and a failed
// rollout shows that log line by line.
func hide(secrets ...string) *strings.Replacer {
	lines := strings.Split(strings.Join(secrets, "\n"), "\n")
	slices.SortFunc(lines, func(a, b string) int { return cmp.Compare(len(b), len(a)) }) // One may begin with another.
	var pairs []string
	for _, line := range lines {
		if line = strings.TrimSpace(line); len(line) >= minHidden {
			pairs = append(pairs, printable.Line(line), "[hidden]")
		}
	}
	return strings.NewReplacer(pairs...)
}

// hidingUI is a UI that shows no secret.
type hidingUI struct {
	UI
	hidden *strings.Replacer
}

// Warning implements UI.
func (u hidingUI) Warning(format string, args ...any) {
	u.UI.Warning("%s", printable.Lines(u.hidden.Replace(printable.Sprintf(format, args...))))
}

// hidingWriter is hidingUI for the findings of a check, which are written in whole lines.
type hidingWriter struct {
	out    io.Writer
	hidden *strings.Replacer
}

func (w hidingWriter) Write(text []byte) (int, error) {
	_, err := w.hidden.WriteString(w.out, string(text))
	return len(text), err
}
