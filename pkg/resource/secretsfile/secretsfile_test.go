package secretsfile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
)

type secrets = map[string]map[string]string

func read(t *testing.T, text string, s secretsfile.Settings) (secrets, error) {
	t.Helper()
	s.SecretsFile = filepath.Join(t.TempDir(), "secrets.json")
	require.NoError(t, os.WriteFile(s.SecretsFile, []byte(text), 0o600))
	return secretsfile.Read(s)
}

func TestValuesAreTheirText(t *testing.T) {
	for typed, want := range map[string]string{
		"5432": "5432", "1.10": "1.10", "1e400": "1e400", "-0": "-0", "123456789012345678901234567890": "123456789012345678901234567890",
		"true": "true", "false": "false", "null": "", `"a\r\nb"`: "a\r\nb",
	} {
		text := `{"a": ` + typed + `, "b": {"c": [` + typed + `]}}`
		got, err := read(t, text, secretsfile.Settings{})
		require.NoError(t, err)
		require.Equal(t, secrets{"a": {"a": want}, "b:c:0": {"b:c:0": want}}, got)
		got, err = read(t, text, secretsfile.Settings{MultiValued: true, NestedSeparator: "."})
		require.NoError(t, err)
		require.Equal(t, secrets{"a": {"a": want}, "b": {"c.0": want}}, got)
	}
}

func TestForms(t *testing.T) {
	for text, want := range map[string]secrets{
		"\ufeff{\r\n\"a\": 1\r\n}\r\n":                  {"a": {"a": "1"}},
		"\xff\xfe{\x00\"\x00a\x00\"\x00:\x001\x00}\x00": {"a": {"a": "1"}},
		`{"a:b": 1, "a": {"b": 2}}`:                     {"a:b": {"a:b": "1"}},
		"{}":                                            {},
	} {
		got, err := read(t, text, secretsfile.Settings{})
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}

func TestMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"{\n\"a\": hunter2\n}": "in line 2",
		"\n":                   "the file is empty",
		"{}\n\n{}":             "in line 3",
		`["hunter2"]`:          `write the secrets as {"name": "value"}`,
		"{\"a\": \"\xe4\"}":    "save the file as UTF-8",
		`{"` + strings.Repeat("k", 1<<20) + `": [` + strings.Repeat("1,", 1000) + `1]}`: "more than 32 MiB",
	} {
		_, err := read(t, text, secretsfile.Settings{})
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
}

func FuzzRead(f *testing.F) {
	f.Add(`{"a": [1, {"b": null}], "": true}`)
	f.Fuzz(func(t *testing.T, text string) {
		got, _ := read(t, text, secretsfile.Settings{})
		for name, keys := range got {
			require.Len(t, keys, 1)
			require.Contains(t, keys, name)
		}
	})
}
