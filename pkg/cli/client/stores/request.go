package stores

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/sidecarapi"
)

// maxResponse limits a JSON response, in bytes.
const maxResponse = 256 << 20

var (
	errSilent        = fmt.Errorf("the sidecar has not responded within %s", sidecarapi.AnswerTimeout)
	errLargeResponse = fmt.Errorf("the response is larger than %d MiB; ask for less", maxResponse>>20)
)

// path returns the path of the store, followed by the segments. It also escapes dots, because ".." can be a name.
func (s Store) path(segments ...string) string {
	path := "/v1.0-alpha1/" + string(s.Kind)
	for _, segment := range append([]string{s.Name}, segments...) {
		path += "/" + strings.ReplaceAll(url.PathEscape(segment), ".", "%2E")
	}
	return path
}

// call sends in as JSON and decodes the response into out. Each may be nil.
func (s Store) call(ctx context.Context, method, path string, in, out any) error {
	var body bytes.Buffer
	if in != nil {
		encoder := json.NewEncoder(&body)
		encoder.SetEscapeHTML(false)
		if err := encoder.Encode(in); err != nil {
			return err
		}
	}
	res, err := s.open(ctx, method, path, &body, int64(body.Len()))
	if err != nil {
		return err
	}
	defer res.Close()
	data, err := io.ReadAll(io.LimitReader(res, maxResponse+1))
	if len(data) > maxResponse {
		return errLargeResponse
	}
	if err == nil && out != nil {
		err = json.Unmarshal(data, out)
	}
	if err != nil {
		return fmt.Errorf("read the sidecar's response: %w", err)
	}
	return nil
}

// open sends a body of size bytes, and returns the response's body. The timeout runs only while the sidecar is awaited,
// because a transfer may take any time, and the other end of a pipe may pause.
func (s Store) open(ctx context.Context, method, path string, body io.Reader, size int64) (*Download, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	silence := time.AfterFunc(sidecarapi.AnswerTimeout, func() { cancel(errSilent) })
	defer silence.Stop()
	res, err := s.client.Stream(ctx, string(s.Kind), method, path, upload{body, silence}, size) //nolint:bodyclose // Download closes it
	if err != nil {
		cancel(nil)
		if failed, ok := errors.AsType[*url.Error](err); ok { // the URL says nothing that the caller does not know
			err = fmt.Errorf("call the sidecar: %w", failed.Err)
		}
		return nil, err
	}
	return &Download{Size: res.ContentLength, body: res.Body, silence: silence, cancel: cancel}, nil
}

type upload struct {
	body    io.Reader
	silence *time.Timer
}

func (u upload) Read(p []byte) (int, error) {
	if u.silence.Stop() {
		defer u.silence.Reset(sidecarapi.AnswerTimeout)
	}
	return u.body.Read(p)
}

// Download is the body of a response. Close it afterwards.
type Download struct {
	// Size is in bytes, or -1 if the sidecar does not know it.
	Size int64

	body    io.ReadCloser
	silence *time.Timer
	cancel  context.CancelCauseFunc
}

// Read implements io.Reader. A transfer that breaks off is an error.
func (d *Download) Read(p []byte) (int, error) {
	d.silence.Reset(sidecarapi.AnswerTimeout)
	defer d.silence.Stop()
	return d.body.Read(p)
}

// Close ends the transfer.
func (d *Download) Close() error {
	defer d.cancel(nil)
	return d.body.Close()
}

// explainListing names the fix if a sidecar cannot list items.
func (s Store) explainListing(err error) error {
	if !errors.Is(err, sidecarapi.ErrNoRoute) {
		return err
	}
	return fmt.Errorf("cannot list %ss: %w. Allow that group, or restart the app with this CLI's sidecar, which opens the same data", s.Kind.Words().Item, err)
}
