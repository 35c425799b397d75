package printable_test

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/text/printable"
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

func TestJSONKeepsItsValue(t *testing.T) {
	const text = "{\n\t\"größe\": \"\\u001b\x7f\u009b\u202e\"}"
	require.JSONEq(t, text, printable.JSON(text))
	require.False(t, strings.ContainsAny(printable.JSON(text), "\x7f\u009b\u202e"))
	require.Equal(t, "\"größe\ufffd\"", printable.JSON("\"größe\x9b\""))
}

func TestTextKeepsLines(t *testing.T) {
	require.Equal(t, "a\n\tb\\r\\x1b", printable.Text("a\n\tb\r\x1b"))
}

type listError struct{}

func (listError) Error() string { return "missing:\n  a\x1b" }
func (listError) Multiline()    {}

func TestErrorKeepsOnlyTheLineBreaksThatAreMeant(t *testing.T) {
	first, second := errors.New("field a\nb"), &fs.PathError{Op: "open", Path: "c\nd", Err: fs.ErrNotExist}
	err := fmt.Errorf("app %s: %w\nThe rollback failed: %w", "x\ny", errors.Join(first, second), listError{})
	require.Equal(t, `app x\ny: field a\nb
open c\nd: file does not exist
The rollback failed: missing:
  a\x1b`, printable.Error(err))
}

func TestKeepLines(t *testing.T) {
	require.NoError(t, printable.KeepLines(nil))
	cause := errors.New("denied:\n\n  rule\x1b")
	err := fmt.Errorf("app %s: %w", "x\ny", printable.KeepLines(cause))
	require.ErrorIs(t, err, cause)
	require.Equal(t, "app x\\ny: denied:\n\n  rule\\x1b", printable.Error(err))
}

func TestSprintf(t *testing.T) {
	joined := errors.Join(errors.New("a\n"), errors.New("b")) //nolint:revive // a library may end its error with a line break
	require.Equal(t, `a\nb "a\nb" [a\nb] 007 <nil>
a\n
b c
d\x1b`, printable.Sprintf("%s %[1]q %v %03d %v\n%v %s", "a\nb", []string{"a\nb"}, 7, nil, joined, printable.Lines("c\nd\x1b")))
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
