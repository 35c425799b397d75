package backupapi_test

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
)

var sampleParts = map[string]string{backupapi.ValuesPart: "apps: {}\n", backupapi.PostgresPart: strings.Repeat("rows ", 40)}

func sample(tb testing.TB, change func(*backupapi.Writer)) []byte {
	tb.Helper()
	var file bytes.Buffer
	w := backupapi.NewWriter(&file, "shop", "shop-production", time.Date(2030, 1, 7, 3, 0, 0, 0, time.UTC))
	values, err := w.Add(backupapi.ValuesPart)
	require.NoError(tb, err)
	io.WriteString(values, sampleParts[backupapi.ValuesPart])
	dump, err := w.AddPacked(backupapi.PostgresPart)
	require.NoError(tb, err)
	io.WriteString(dump, sampleParts[backupapi.PostgresPart])
	change(w)
	require.NoError(tb, w.Close())
	return file.Bytes()
}

func whole(*backupapi.Writer) {}

func open(file []byte) (*backupapi.File, error) {
	return backupapi.Open(bytes.NewReader(file), int64(len(file)))
}

func TestNoDamageGoesUnnoticed(t *testing.T) {
	file := sample(t, whole)
	original, err := open(file)
	require.NoError(t, err)
	for i := range file {
		_, err := open(file[:i])
		require.Error(t, err, "the first %d bytes", i)

		changed := bytes.Clone(file)
		changed[i] ^= 0x10
		f, err := open(changed)
		if err != nil {
			continue
		}
		// The byte has no meaning, as in a time of the archive.
		require.Equal(t, original.Manifest, f.Manifest)
		for part, want := range sampleParts {
			got, err := f.ReadSmall(part)
			require.NoError(t, err)
			require.Equal(t, want, string(got), "byte %d", i)
		}
	}
}

func TestOtherFilesAreRefused(t *testing.T) {
	var packed, archive bytes.Buffer
	require.NoError(t, gzip.NewWriter(&packed).Close())
	require.NoError(t, zip.NewWriter(&archive).Close())
	for want, file := range map[string][]byte{
		"dapr init -k --from-backup":    packed.Bytes(),
		"not the backup of a project":   archive.Bytes(),
		"dapr state import":             sample(t, func(w *backupapi.Writer) { w.Format = "other" }),
		"version 2":                     sample(t, func(w *backupapi.Writer) { w.Version = 2 }),
		`part "redis.jsonl" is missing`: sample(t, func(w *backupapi.Writer) { w.Parts = append(w.Parts, backupapi.RedisPart) }),
		"damaged or incomplete":         sample(t, whole)[:300],
	} {
		_, err := open(file)
		require.ErrorContains(t, err, want)
	}
}

func TestSecretsAreOnlyInACopyThatAsksForThem(t *testing.T) {
	f, err := open(sample(t, whole))
	require.NoError(t, err)
	for _, secrets := range [][]byte{[]byte("{}"), nil} {
		var copied bytes.Buffer
		require.NoError(t, f.CopyWith(&copied, secrets))
		f, err = open(copied.Bytes())
		require.NoError(t, err)
		require.Equal(t, secrets != nil, f.Has(backupapi.SecretsPart))
		require.True(t, f.Has(backupapi.PostgresPart))
	}
}

func FuzzOpen(f *testing.F) {
	f.Add(sample(f, whole))
	f.Fuzz(func(t *testing.T, file []byte) {
		if opened, err := open(file); err == nil {
			_ = opened.CopyWith(io.Discard, nil)
		}
	})
}
