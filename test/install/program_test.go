//go:build linux && release

package install

import (
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// maxArchive is the maximum size of a download, in bytes.
const maxArchive = 100 << 20

// release publishes the release under test: the files in RELEASE_DIR or, if that is not
// set, the program in bin.
func release(t *testing.T, directory string) {
	t.Helper()
	if snapshot := os.Getenv("RELEASE_DIR"); snapshot != "" {
		data, err := os.ReadFile(filepath.Join(snapshot, archiveName))
		require.NoError(t, err)
		assert.Less(t, len(data), maxArchive)
		sums, err := os.ReadFile(filepath.Join(snapshot, "checksums.txt"))
		require.NoError(t, err)
		publish(t, directory, "0.0.1", map[string][]byte{archiveName: data})
		require.NoError(t, os.WriteFile(filepath.Join(directory, "latest", "download", "checksums.txt"), sums, 0o644))
		return
	}
	data := builtArchive(t)
	assert.Less(t, len(data), maxArchive)
	publish(t, directory, "0.0.1", map[string][]byte{archiveName: data})
}

// built has the result of builtArchive, which takes seconds.
var built struct {
	sync.Mutex
	archive []byte
}

// builtArchive returns a release archive with the program in bin.
func builtArchive(t *testing.T) []byte {
	t.Helper()
	built.Lock()
	defer built.Unlock()
	if built.archive == nil {
		program, err := os.ReadFile("../../bin/dapr")
		require.NoError(t, err, "run make build, or let RELEASE_DIR name a directory with "+archiveName)
		built.archive = archive(t, program)
	}
	return built.archive
}

// TestProgram installs the real program on this machine.
func TestProgram(t *testing.T) {
	t.Parallel()
	m := &mirror{directory: t.TempDir()}
	release(t, m.directory)
	server := httptest.NewServer(m)
	t.Cleanup(server.Close)
	m.url = server.URL
	for _, line := range installCommands {
		t.Run(line, func(t *testing.T) {
			p, _ := installByCommand(t, m, line)
			p.installed(t)
			help, err := exec.Command(filepath.Join(p.dir, "dapr"), "--help").Output()
			require.NoError(t, err)
			assert.Contains(t, string(help), "Usage:\n  dapr [flags]\n")
		})
	}
}
