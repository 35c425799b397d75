package retrieval

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

// These are exports of version 1, which must stay readable.
const (
	someFiles = `{"format":"dapr-store-export","version":1,"kind":"binarystore"}
{"file":{"name":"tea","size":6}}
{"chunk":"dGVh"}
{"chunk":"cG90"}
{"file":{"name":"empty","size":0}}
{"file":{"name":"unsized","size":-1}}
{"chunk":"Y3Vw"}
{"chunk":"cw=="}
{"end":{"collections":0,"items":3}}
`
	someRecords = `{"format":"dapr-store-export","version":1,"kind":"vector"}
{"collection":{"name":"c","dimensions":2,"metric":"DISTANCE_METRIC_COSINE"}}
{"item":{"id":"a","values":[0.1,-2],"payload":"/wA=","metadata":{"n":1}}}
{"item":{"id":"b","values":[1,0]}}
{"end":{"collections":1,"items":2}}
`
)

// readAll returns the IDs of an export's items, and the files as NAME=CONTENT. Like a sidecar, it takes a file for
// complete once it has as many bytes as were announced.
func readAll(in io.Reader, kind stores.Kind) (found []string, err error) {
	r, err := NewReader(in, kind)
	for err == nil {
		var e entry
		switch e, err = r.next(); {
		case e.Item != nil:
			found = append(found, e.Item.ID)
		case e.File != nil:
			content, failure := io.ReadAll(r)
			if failure == nil || int64(len(content)) == e.File.Size {
				found = append(found, e.File.Name+"="+string(content))
			}
		}
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return found, err
}

func TestEveryTruncationIsDetected(t *testing.T) {
	for _, tt := range []struct {
		kind   stores.Kind
		export string
		want   []string
	}{
		{stores.Binary, someFiles, []string{"tea=teapot", "empty=", "unsized=cups"}},
		{stores.Vector, someRecords, []string{"a", "b"}},
	} {
		for _, whole := range []string{tt.export, strings.TrimSpace(tt.export), "\ufeff" + strings.ReplaceAll(tt.export, "\n", "\r\n") + "\r\n"} {
			found, err := readAll(strings.NewReader(whole), tt.kind)
			require.NoError(t, err)
			require.Equal(t, tt.want, found)
		}
		for length := range len(tt.export) - 1 {
			found, err := readAll(strings.NewReader(tt.export[:length]), tt.kind)
			require.Error(t, err, "%d bytes", length)
			require.Subset(t, tt.want, found, "%d bytes", length)
			if length >= strings.IndexByte(tt.export, '\n') {
				require.ErrorIs(t, err, ErrIncomplete, "%d bytes", length)
			}
		}
	}
}

func TestTruncatedFileIsRejectedBeforeItsFirstItem(t *testing.T) {
	path := filepath.Join(t.TempDir(), "export")
	require.NoError(t, os.WriteFile(path, []byte(someRecords[:len(someRecords)-5]), 0o600))
	file, err := os.Open(path)
	require.NoError(t, err)
	defer file.Close()
	_, err = NewReader(file, stores.Vector)
	require.ErrorIs(t, err, ErrIncomplete)
}

func TestDamageIsNamed(t *testing.T) {
	for _, tt := range []struct{ export, old, replacement, want string }{
		{someFiles, someFiles, "", "it is empty"},
		{someFiles, `{"format"`, "\x1f\x8b", "if it is compressed"},
		{someFiles, `"version":1`, `"version":2`, "format version 2"},
		{someFiles, `"binarystore"`, `"search"`, `use "dapr search import"`},
		{someFiles, `{"chunk":"cG90"}` + "\n", "", `line 4: the chunks of the file "tea" do not have its 6 bytes`},
		{someFiles, `{"chunk":"cG90"}`, `{"chunk":"cG90"}` + "\n" + `{"chunk":"cG90"}`, `line 5: the chunks of the file "tea"`},
		{someFiles, `"size":0`, `"size":-2`, `the chunks of the file "empty"`},
		{someFiles, `{"file":{"name":"tea","size":6}}`, "", "line 3: the chunk is empty, or belongs to no file"},
		{someFiles, `"name":"empty"`, `"name":""`, "line 5: the name is empty"},
		{someFiles, `"cG90"`, `"c?90"`, "line 4: "},
		{someFiles, `{"file":{"name":"empty","size":0}}`, `{"collection":{"name":"c"}}`, "line 5: it does not belong to a binary store"},
		{someFiles, `"items":3}}`, `"items":3}}` + "\n" + someFiles, "line 10: it follows the last line"},
		{someRecords, `{"item":{"id":"b","values":[1,0]}}` + "\n", "", "counts 1 collections and 2 items, but the export has 1 and 1"},
		{someRecords, `"payload"`, `"paylode"`, `line 3: json: unknown field "paylode"`},
		{someRecords, `{"n":1}}}` + "\n", `{"n":1}}}`, "line 3: it has text after its JSON object"},
		{someRecords, `[1,0]}}`, `[1,0]`, "damaged in line 4"},
		{someRecords, `{"item":{"id":"b","values":[1,0]}}`, "{}", "line 4: it must have one of"},
		{someRecords, `{"collection":{"name":"c","dimensions":2,"metric":"DISTANCE_METRIC_COSINE"}}`, "", "line 3: the item comes before"},
	} {
		kind := stores.Vector
		if tt.export == someFiles {
			kind = stores.Binary
		}
		found, err := readAll(strings.NewReader(strings.Replace(tt.export, tt.old, tt.replacement, 1)), kind)
		require.ErrorContains(t, err, tt.want)
		if strings.Contains(tt.want, `"tea"`) {
			require.Empty(t, found, "the damaged file must not look complete")
		}
	}
}

func FuzzReader(f *testing.F) {
	f.Add(someFiles, uint(100))
	f.Add(someRecords, uint(200))
	f.Fuzz(func(t *testing.T, export string, length uint) {
		for _, kind := range []stores.Kind{stores.Binary, stores.Vector} {
			whole, err := readAll(strings.NewReader(export), kind)
			if err != nil {
				continue
			}
			length %= uint(len(strings.TrimSpace(export)))
			part, err := readAll(strings.NewReader(export[:length]), kind)
			require.Error(t, err, "a part of an export is none")
			require.Subset(t, whole, part)
		}
	})
}
