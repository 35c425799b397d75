package textfile_test

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

func TestEveryFormGivesTheSameText(t *testing.T) {
	const text = "name: Zoë 🙂\nport: 1\n"
	for name, form := range map[string]encoding.Encoding{
		"UTF-8":              unicode.UTF8,
		"UTF-8 with mark":    unicode.UTF8BOM,
		"UTF-16LE with mark": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE with mark": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		for _, end := range []string{"\n", "\r\n", "\r"} {
			saved, err := form.NewEncoder().String(strings.ReplaceAll(text, "\n", end))
			require.NoError(t, err)
			got, err := textfile.Decode([]byte(saved))
			require.NoError(t, err, "%s, %q", name, end)
			require.Equal(t, text, string(got), "%s, %q", name, end)
		}
	}
}

func TestOtherFormsAreRefused(t *testing.T) {
	for name, form := range map[string]encoding.Encoding{
		"UTF-16LE":           unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM),
		"UTF-16BE":           unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM),
		"UTF-32LE with mark": utf32.UTF32(utf32.LittleEndian, utf32.UseBOM),
		"UTF-32BE with mark": utf32.UTF32(utf32.BigEndian, utf32.UseBOM),
		"UTF-32BE":           utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM),
	} {
		saved, err := form.NewEncoder().String("port: 1\n")
		require.NoError(t, err)
		_, err = textfile.Decode([]byte(saved))
		require.EqualError(t, err, "line 1 is not text in UTF-8, or in UTF-16 with a byte order mark: save the file as UTF-8", name)
	}
}

func TestAReplacementCharacterInUTF8IsText(t *testing.T) {
	got, err := textfile.Decode([]byte("a: \uFFFD\n"))
	require.NoError(t, err)
	require.Equal(t, "a: \uFFFD\n", string(got))
}

func TestJoinedFilesLoseAllTheirMarks(t *testing.T) {
	got, err := textfile.Decode([]byte("\ufeffa: 1\n---\n\ufeffb: 2\n"))
	require.NoError(t, err)
	require.Equal(t, "a: 1\n---\nb: 2\n", string(got))
}

func TestErrorsNameTheFileAndTheFix(t *testing.T) {
	for content, want := range map[string]string{
		"a: 1\r\npassword: Zo\xeb\n":            "line 2 is not text in UTF-8, or in UTF-16 with a byte order mark: save the file as UTF-8",
		"\xff\xfea\x00\n\x00b":                  "line 2 is not text",
		strings.Repeat("a", textfile.MaxSize+1): "the limit is 8 MiB",
	} {
		path := filepath.Join(t.TempDir(), "a.yaml")
		require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
		_, err := textfile.Read(path)
		require.ErrorContains(t, err, path)
		require.ErrorContains(t, err, want)
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a: 1\r\n", "\xff\xfea\x00", "\x00\x00\x00a", "\ufeff\ufeffa\n\ufeffb"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := textfile.Decode(data)
		if err != nil {
			return
		}
		require.True(t, utf8.Valid(text))
		require.False(t, bytes.ContainsAny(text, "\r\x00"))
		again, err := textfile.Decode(text)
		require.NoError(t, err)
		require.Equal(t, text, again)
	})
}
