package memcached

import (
	"bufio"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func keysIn(dump string) (keys []string, err error) {
	err = readDump(bufio.NewScanner(strings.NewReader(dump)), func(key string) { keys = append(keys, key) })
	return keys, err
}

func TestAnIncompleteDumpFails(t *testing.T) {
	for dump, want := range map[string]string{
		"key=a exp=-1\n": io.ErrUnexpectedEOF.Error(),
		"BUSY currently processing crawler request\r\n": errBusy.Error(),
		"ERROR metadump not allowed\r\n":                "--disable-dumping",
	} {
		_, err := keysIn(dump)
		require.ErrorContains(t, err, want)
	}
}

func FuzzReadDump(f *testing.F) {
	f.Add("app||a+b%20")
	f.Add("key=%\nEND")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := keysIn(text); err == nil {
			require.Contains(t, text, "END")
		}
		key := text[:min(len(text), 250)]
		keys, err := keysIn("key=" + url.PathEscape(key) + " exp=-1\nEND\r\n")
		require.NoError(t, err)
		require.Equal(t, []string{key}, keys)
	})
}
