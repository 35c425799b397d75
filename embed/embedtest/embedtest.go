// Package embedtest makes payloads for tests, as embed/pack makes those of the
// command line.
package embedtest

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/klauspost/compress/zstd"

	"github.com/hyperdapr/dapr/embed"
)

// Payload packs programs, content by name.
func Payload(t *testing.T, version string, programs map[string]string) fstest.MapFS {
	t.Helper()
	m := embed.Manifest{Version: version}
	var all []byte
	for _, name := range slices.Sorted(maps.Keys(programs)) {
		content := []byte(programs[name])
		sum := sha256.Sum256(content)
		m.Programs = append(m.Programs, embed.Program{Name: name, Size: int64(len(content)), SHA256: hex.EncodeToString(sum[:])})
		all = append(all, content...)
	}
	w, err := zstd.NewWriter(nil)
	if err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{embed.ProgramsFile: {Data: w.EncodeAll(all, nil)}}
	if m.Checksum, err = embed.Checksum(files, embed.ProgramsFile); err != nil {
		t.Fatal(err)
	}
	manifest, err := json.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	files[embed.ManifestFile] = &fstest.MapFile{Data: manifest}
	return files
}
