package daprd

import (
	"bytes"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/test/helpers/rig"
)

var bodySize = flag.Int64("body", 128, "the size of large bodies in MiB")

// A large body repeats this block, so that nobody keeps all of it.
var block = func() []byte {
	b := make([]byte, 64<<10)
	_, _ = rand.Read(b)
	return b
}()

// largeBody returns a body of unknown length for the receiver.
func largeBody() io.Reader { return &repeated{left: *bodySize << 20} }

type repeated struct{ offset, left int64 }

func (r *repeated) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n := copy(p[:min(int64(len(p)), r.left)], block[r.offset%int64(len(block)):])
	r.offset, r.left = r.offset+int64(n), r.left-int64(n)
	return n, nil
}

// checkLargeBody reads the body and compares it.
func checkLargeBody(body io.Reader) error {
	var want repeated
	got, expected := make([]byte, len(block)), make([]byte, len(block))
	for {
		n, err := body.Read(got)
		want.left = int64(n)
		if _, err := io.ReadFull(&want, expected[:n]); err != nil {
			return err
		}
		if !bytes.Equal(got[:n], expected[:n]) {
			return fmt.Errorf("other bytes before offset %d", want.offset)
		}
		if errors.Is(err, io.EOF) && want.offset == *bodySize<<20 {
			return nil
		}
		if err != nil {
			return fmt.Errorf("after %d bytes: %w", want.offset, err)
		}
	}
}

// memory returns the resident memory of the process in MiB, and the most that it had.
func (s *sidecar) memory() (now, peak int) {
	s.T.Helper()
	return s.statusBytes("VmRSS") >> 20, s.peakMemory() >> 20
}

// Both sidecars pass on large bodies in both directions at the same time, and need little memory for that.
func TestLargeBodiesNeedLittleMemory(t *testing.T) {
	t.Parallel()
	home, unlimited := t.TempDir(), []string{"--max-body-size", "-1"}
	callee := start(t, "callee", rig.Given{Program: rig.PlainDaprd, Home: home, Args: append(unlimited, "--app-port", httpApp(t, func(w http.ResponseWriter, r *http.Request) {
		var both errgroup.Group
		if r.URL.Path != "/upload" {
			_ = http.NewResponseController(w).EnableFullDuplex()
			both.Go(func() error { _, err := io.Copy(w, largeBody()); return err })
		}
		if r.URL.Path != "/download" {
			both.Go(func() error { return checkLargeBody(r.Body) })
		}
		if err := both.Wait(); err != nil {
			t.Error(r.URL.Path, err)
		}
	}))})
	caller := start(t, "caller", rig.Given{Program: rig.PlainDaprd, Home: home, Args: unlimited})
	call := func(path string, body io.Reader, check func(io.Reader) error) error {
		res, err := caller.Client.Post(caller.URL+"/v1.0/invoke/callee/method/"+path, "application/octet-stream", body)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		return check(res.Body)
	}
	sidecars := []*sidecar{caller, callee}
	var before [2]int
	for i, s := range sidecars {
		before[i], _ = s.memory()
	}
	for name, transfer := range map[string]func(*errgroup.Group){
		"one request": func(g *errgroup.Group) {
			g.Go(func() error { return call("both", largeBody(), checkLargeBody) })
		},
		"two requests": func(g *errgroup.Group) {
			g.Go(func() error { return call("download", nil, checkLargeBody) })
			g.Go(func() error {
				return call("upload", largeBody(), func(r io.Reader) error { _, err := io.Copy(io.Discard, r); return err })
			})
		},
	} {
		var g errgroup.Group
		transfer(&g)
		require.NoError(t, g.Wait(), name)
		for i, s := range sidecars {
			now, peak := s.memory()
			t.Logf("%s of %d MiB in both directions: the %s had %d MiB before, %d at most, %d now", name, *bodySize, s.AppID, before[i], peak, now)
			require.Less(t, peak, before[i]+32, "more MiB than the buffers need")
		}
	}
}
