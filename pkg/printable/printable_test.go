package printable_test

import (
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/printable"
)

func TestLine(t *testing.T) {
	for in, want := range map[string]string{
		"":                     "",
		`C:\apps\größe 注文 ✅`:   `C:\apps\größe 注文 ✅`,
		"a\r\nb\tc":            `a\r\nb\tc`,
		"\x1b[31mRED\x00\x7f":  `\x1b[31mRED\x00\x7f`,
		"\u009b\u2028\u202eab": `\u009b\u2028\u202eab`,
		"a\xffb\ufffd":         `a\xffb` + "\ufffd",
	} {
		require.Equal(t, want, printable.Line(in))
	}
}

func TestTextKeepsLines(t *testing.T) {
	require.Equal(t, "a\n\tb\\r\\x1b", printable.Text("a\n\tb\r\x1b"))
}

func FuzzLine(f *testing.F) {
	f.Add("a\n\x1b\xff\u202e")
	f.Fuzz(func(t *testing.T, s string) {
		line := printable.Line(s)
		require.True(t, utf8.ValidString(line))
		require.False(t, strings.ContainsFunc(line, unicode.IsControl))
		require.Equal(t, line, printable.Line(line))
	})
}
