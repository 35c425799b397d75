package stores_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// storeOf returns a binary store whose sidecar reads a whole request, writes the response, and then stays silent.
func storeOf(t *testing.T, response string) stores.Store {
	t.Helper()
	client := sidecarapi.Through(func(context.Context) (net.Conn, error) {
		ours, theirs := net.Pipe()
		t.Cleanup(func() { theirs.Close() })
		go func() {
			if r, err := http.ReadRequest(bufio.NewReader(theirs)); err == nil {
				io.Copy(io.Discard, r.Body)
				io.WriteString(theirs, response)
			}
		}()
		return ours, nil
	})
	store, err := stores.App{App: sidecars.App{Client: client}}.Store(t.Context(), stores.Binary, "files")
	require.NoError(t, err)
	return store
}

// slowReader pauses for an hour before each read.
type slowReader struct{ io.Reader }

func (r slowReader) Read(p []byte) (int, error) {
	time.Sleep(time.Hour)
	return r.Reader.Read(p)
}

func TestOnlyTheSilenceOfTheSidecarTimesOut(t *testing.T) {
	const silent = "the sidecar has not responded within 1m0s"
	synctest.Test(t, func(t *testing.T) {
		_, _, err := storeOf(t, "").Files(t.Context(), "", stores.Page{}, nil)
		require.ErrorContains(t, err, silent)

		file := stores.File{Name: "a", Size: 3}
		require.ErrorContains(t, storeOf(t, "").Upload(t.Context(), file, strings.NewReader("tea"), true), silent)
		require.NoError(t, storeOf(t, "HTTP/1.1 204 No Content\r\n\r\n").Upload(t.Context(), file, slowReader{strings.NewReader("tea")}, true))

		download, err := storeOf(t, "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\ntea").Download(t.Context(), "a")
		require.NoError(t, err)
		defer download.Close()
		start := time.Now()
		received, err := io.ReadAll(slowReader{download})
		require.ErrorContains(t, err, silent)
		require.Equal(t, "tea", string(received))
		require.Equal(t, 2*time.Hour+time.Minute, time.Since(start), "the timeout runs only in the second read")
	})
}
