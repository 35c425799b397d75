package daprd

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// Two apps share a directory, and one's sidecar is killed in the middle of an upload.
func TestAKilledUploadLeavesTheOldFile(t *testing.T) {
	t.Parallel()
	root := filepath.Join(t.TempDir(), "files")
	given := rig.Given{Resources: component("files", "binarystore.localstorage", "rootPath="+root)}
	writer, reader := start(t, "writer", given), start(t, "reader", given)
	const path = "/v1.0-alpha1/binarystore/files/2026/report.pdf"
	reader.Call(http.MethodGet, path, "").IsError(t, http.StatusNotFound, "ERR_BINARY_STORE_FILE_NOT_FOUND", "2026/report.pdf")
	require.NoDirExists(t, root)
	old := strings.Repeat("old", 2<<20) // more than --max-body-size
	writer.Call(http.MethodPost, path, old).Is(t, http.StatusNoContent, "")
	writer.WaitMetric(`dapr_component_binarystore_count{`)

	content, send := io.Pipe()
	defer send.Close()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut, writer.URL+path, content)
	require.NoError(t, err)
	failed := make(chan error, 1)
	go func() {
		_, err := writer.Client.Do(request)
		failed <- err
	}()
	_, err = io.CopyN(send, zeros{}, 8<<20)
	require.NoError(t, err)
	uploads := func(pattern string) []string {
		found, err := filepath.Glob(filepath.Join(root, "v1", "uploads", pattern))
		require.NoError(t, err)
		return found
	}
	writer.Await("a part of the upload is on the disk", func() bool {
		parts := uploads("*.part")
		if len(parts) == 0 {
			return false
		}
		info, err := os.Stat(parts[0])
		return err == nil && info.Size() > 4<<20
	})
	hasOld := func(s *sidecar) {
		got := s.Call(http.MethodGet, path, "")
		whole := got.Body == old // A failure must not print megabytes.
		require.True(t, whole, "status %d, %d bytes", got.Status, len(got.Body))
	}
	hasOld(reader)

	writer.Kill()
	send.CloseWithError(io.ErrClosedPipe)
	require.Error(t, rig.Next(t, failed))
	hasOld(reader)
	require.Len(t, uploads("*"), 2)
	hasOld(start(t, "writer", given))
	require.Empty(t, uploads("*"))
}
