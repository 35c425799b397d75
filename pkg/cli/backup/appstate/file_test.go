package appstate

import (
	"bytes"
	"context"
	"os"
	"runtime"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// version1 returns an export that every release must read.
func version1(tb testing.TB) []byte {
	tb.Helper()
	data, err := os.ReadFile("testdata/version1.state")
	require.NoError(tb, err)
	return data
}

func verified(ctx context.Context, data []byte) (*file, error) {
	f := &file{data: bytes.NewReader(data)}
	return f, f.verify(ctx, bytes.NewReader(data), new(Progress))
}

func ignore(context.Context, []byte) error { return nil }

func TestEveryCutAndChangedByteIsFound(t *testing.T) {
	data := version1(t)
	for i := range data {
		_, err := verified(t.Context(), data[:i])
		require.ErrorIs(t, err, errIncomplete, i)
		changed := slices.Clone(data)
		changed[i] ^= 1
		_, err = verified(t.Context(), changed)
		require.Error(t, err, i)
	}
}

func TestOtherFilesAreExplained(t *testing.T) {
	data := version1(t)
	f, err := verified(t.Context(), data)
	require.NoError(t, err)
	rows := f.sections[1]
	for want, input := range map[string][]byte{
		"changed or damaged": slices.Concat(data[:rows.start.offset], data[rows.end.offset:]),
		"binary mode":        bytes.ReplaceAll(data, []byte("\n"), []byte("\r\n")),
		"more data follows":  slices.Concat(data, data),
		`version "2"`:        []byte("dapr-state-export 2\n"),
		"gunzip":             {0x1f, 0x8b, 8},
		"not a file of":      []byte(`{"format":"dapr-store-export"}`),
	} {
		_, err := verified(t.Context(), input)
		require.ErrorContains(t, err, want)
	}
}

func TestAChangeDuringTheImportIsFound(t *testing.T) {
	data := version1(t)
	f, err := verified(t.Context(), data)
	require.NoError(t, err)
	data[bytes.Index(data, []byte("hat"))] = 'c'
	require.ErrorIs(t, f.each(t.Context(), f.sections[1], 1, ignore), errDamaged)
}

func TestTheCopyOfAPipeHasNoName(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("Windows cannot remove an open file")
	}
	directory := t.TempDir()
	t.Setenv("TMPDIR", directory)
	require.NoError(t, withFile(t.Context(), bytes.NewReader(version1(t)), new(Progress), func(*file) error {
		names, err := os.ReadDir(directory)
		require.Empty(t, names)
		return err
	}))
}

func FuzzVerify(f *testing.F) {
	f.Add(version1(f))
	f.Add([]byte("J{}\nS\nRrows\nE{\"stores\":[{}]}"))
	f.Fuzz(func(t *testing.T, data []byte) {
		// Random bytes fail at the first checksum, so each line also becomes a valid frame.
		var framed bytes.Buffer
		w, _ := newFrameWriter(&framed)
		for line := range bytes.Lines(data) {
			w.write(line[0], line[1:])
		}
		for _, input := range [][]byte{data, framed.Bytes()} {
			export, err := verified(t.Context(), input)
			if err != nil {
				continue
			}
			require.Len(t, export.sections, len(export.summary.Stores)+1)
			for _, s := range export.sections {
				require.NoError(t, export.each(t.Context(), s, 1, ignore))
			}
		}
	})
}
