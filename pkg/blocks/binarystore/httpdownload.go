package binarystore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/hyperdapr/dapr/pkg/protocol/apierror"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// rangeAttempts is how often a range is requested of a file that keeps being replaced. After that, the whole file is sent.
const rangeAttempts = 3

// errSendWhole says that a request's Range header does not apply.
var errSendWhole = errors.New("the range does not apply")

func (b *Block) head(w http.ResponseWriter, r *http.Request) error {
	store, name := names(r)
	info, err := b.Stat(r.Context(), store, name)
	if err != nil {
		if apierror.From(err).Code == codeFileNotFound {
			diagnostics.MarkExpected(r.Context())
		}
		return err
	}
	if done, err := applyConditions(w, r, info); done {
		return err
	}
	describe(w.Header(), info)
	w.WriteHeader(http.StatusOK)
	return nil
}

func (b *Block) get(w http.ResponseWriter, r *http.Request) error {
	if wanted, ok := parseRange(r.Header.Get("Range")); ok {
		if err := b.getRange(w, r, wanted); !errors.Is(err, errSendWhole) {
			return err
		}
	}
	store, name := names(r)
	file, err := b.Get(r.Context(), store, name)
	if err != nil {
		return err
	}
	defer file.Close()
	if done, err := applyConditions(w, r, file.Info); done {
		return err
	}
	return send(w, file, func() { describe(w.Header(), file.Info) })
}

// getRange asks for the file's size first, because not every store knows ranges that count from the end.
func (b *Block) getRange(w http.ResponseWriter, r *http.Request, wanted byteRange) error {
	store, name := names(r)
	for range rangeAttempts {
		info, err := b.Stat(r.Context(), store, name)
		if err != nil {
			return err
		}
		if done, err := applyConditions(w, r, info); done {
			return err
		}
		known := r.Header.Get("If-Range")
		if known != "" && known != entityTag(info) || info.Size < 0 {
			break
		}
		part, ok := wanted.within(info.Size)
		if !ok {
			w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", info.Size))
			return errRange(r.Header.Get("Range"), name, info.Size)
		}
		if part.IsWhole() { // the end of an empty file, which Content-Range cannot express
			break
		}
		file, err := b.GetPart(r.Context(), store, name, info.Version, part)
		if errors.Is(err, ErrChanged) {
			continue
		}
		if err != nil {
			return err
		}
		return sendPart(w, file, part, info.Size)
	}
	return errSendWhole
}

func sendPart(w http.ResponseWriter, file *Download, part Part, total int64) error {
	defer file.Close()
	return send(w, file, func() {
		describe(w.Header(), file.Info)
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", part.Offset, part.Offset+part.Length-1, total))
		w.WriteHeader(http.StatusPartialContent)
	})
}

// applyConditions evaluates If-Match and If-None-Match. If done is true, it has responded or returns the error.
func applyConditions(w http.ResponseWriter, r *http.Request, info Info) (done bool, err error) {
	tag := entityTag(info)
	if wanted := r.Header.Values("If-Match"); len(wanted) > 0 && !hasTag(wanted, tag) {
		_, name := names(r)
		return true, errOtherVersion(name)
	}
	if !hasTag(r.Header.Values("If-None-Match"), tag, "W/"+tag) {
		return false, nil
	}
	if tag != "" {
		w.Header().Set("ETag", tag)
	}
	w.WriteHeader(http.StatusNotModified)
	return true, nil
}

// describe sets the headers of a response that has a file's content, or would have it with GET.
func describe(h http.Header, info Info) {
	h.Set("Content-Type", "application/octet-stream")
	h.Set("X-Content-Type-Options", "nosniff")
	if info.Size >= 0 {
		h.Set("Content-Length", strconv.FormatInt(info.Size, 10))
		h.Set("Accept-Ranges", "bytes")
	}
	if tag := entityTag(info); tag != "" {
		h.Set("ETag", tag)
	}
}

// send calls begin when the first bytes have arrived, so that an earlier error has none of the file's headers.
func send(w http.ResponseWriter, file *Download, begin func()) error {
	buffer := buffers.Get().(*[bufferSize]byte)
	defer buffers.Put(buffer)
	out := &response{w: w, begin: begin}
	_, err := io.CopyBuffer(out, file, buffer[:])
	switch {
	case err != nil && out.begun:
		return fmt.Errorf("%w: %w", http.ErrAbortHandler, err)
	case err == nil && !out.begun:
		begin()
	}
	return err
}

// response drops a client that reads nothing for too long.
type response struct {
	w     http.ResponseWriter
	begin func()
	begun bool
}

func (r *response) Write(p []byte) (int, error) {
	if !r.begun {
		r.begun = true
		r.begin()
	}
	_ = http.NewResponseController(r.w).SetWriteDeadline(time.Now().Add(patience)) // fails only in tests without a connection
	return r.w.Write(p)
}
