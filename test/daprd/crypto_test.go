package daprd

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

// The sidecar needs little memory for a stream of any size, through both APIs.
func TestEncryptLargeStreams(t *testing.T) {
	t.Parallel()
	keys := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(keys, "aes"), bytes.Repeat([]byte{0xff}, 32), 0o600))
	s := start(t, "a", rig.Given{Program: rig.PlainDaprd, Resources: component("keys", "crypto.dapr.localstorage", "path="+keys)})
	const size, chunk = 200 << 20, 1 << 20

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.URL+"/v1.0-alpha1/crypto/keys/encrypt", io.LimitReader(zeros{}, size))
	require.NoError(t, err)
	req.Header.Set("dapr-key-name", "aes")
	req.Header.Set("dapr-key-wrap-algorithm", "AES")
	res, err := s.Client.Do(req)
	require.NoError(t, err)
	defer res.Body.Close()
	require.Equal(t, http.StatusOK, res.StatusCode)

	// What comes out is decrypted through the other API at the same time.
	stream, err := s.DecryptAlpha1(t.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&runtimev1.DecryptRequest{Options: &runtimev1.DecryptRequestOptions{ComponentName: "keys"}}))
	sent := make(chan error, 1)
	go func() {
		for seq := uint64(0); ; seq++ {
			data := make([]byte, chunk)
			n, err := io.ReadFull(res.Body, data)
			if n > 0 && stream.Send(&runtimev1.DecryptRequest{Payload: &commonv1.StreamPayload{Seq: seq, Data: data[:n]}}) != nil {
				sent <- nil // Recv returns the error
				return
			}
			if err != nil {
				sent <- errors.Join(stream.CloseSend(), err)
				return
			}
		}
	}()
	received := 0
	for {
		m, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		received += len(m.GetPayload().GetData())
	}
	require.ErrorIs(t, <-sent, io.ErrUnexpectedEOF) // the last chunk is not full
	require.Equal(t, size, received)
	if runtime.GOOS == "linux" {
		require.Less(t, s.peakMemory(), 120<<20)
	}
}

type zeros struct{}

func (zeros) Read(p []byte) (int, error) {
	clear(p)
	return len(p), nil
}

// peakMemory returns the largest size that the process had, in bytes.
func (s *sidecar) peakMemory() int { return s.statusBytes("VmHWM") }

// statusBytes returns a figure from the status of the process, in bytes.
func (s *sidecar) statusBytes(figure string) int {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.Cmd.Process.Pid))
	require.NoError(s.T, err)
	_, rest, found := strings.Cut(string(status), "\n"+figure+":")
	require.True(s.T, found)
	var kilobytes int
	_, err = fmt.Sscanf(rest, "%d kB", &kilobytes)
	require.NoError(s.T, err)
	return kilobytes << 10
}
