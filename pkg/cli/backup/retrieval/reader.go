package retrieval

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hyperdapr/dapr/pkg/cli/client/stores"
)

// maxEndLine is more than the length of the last line, in bytes.
const maxEndLine = 1024

// Errors about an export, which a repeated import would meet again.
var (
	ErrDamaged    = errors.New("the export is damaged")
	ErrIncomplete = errors.New("the export is incomplete: its last line is missing, because the export or its transfer was interrupted")
)

// Reader reads an export, and checks its structure.
type Reader struct {
	kind  stores.Kind
	lines *bufio.Scanner
	// line is the number of the last line that was scanned, and seen counts the entries up to it.
	line int
	seen totals
	// expected is the number of items if the last line is known in advance, or else 0.
	expected int64

	// ahead is the entry after those that were consumed, unless err is set.
	ahead entry
	err   error
	// file is the latest file, and fileBytes the sum of its chunks up to ahead. chunk is the unread part of the last
	// consumed chunk.
	file      *stores.File
	fileBytes int64
	chunk     []byte
}

// NewReader reads the first line, which must name the kind. If r is a regular file, it also looks for the last line,
// so that the import of a truncated file changes nothing.
func NewReader(r io.Reader, kind stores.Kind) (*Reader, error) {
	reader := &Reader{kind: kind, lines: bufio.NewScanner(r), line: 1}
	reader.lines.Buffer(nil, maxLine)
	if !reader.lines.Scan() {
		if err := reader.lines.Err(); err != nil {
			return nil, err
		}
		return nil, errors.New("it is empty, so the export has failed")
	}
	var h header
	err := json.Unmarshal(bytes.TrimPrefix(reader.lines.Bytes(), []byte("\ufeff")), &h)
	switch {
	case err != nil || h.Format != formatName:
		advice := "if it is compressed or UTF-16, convert it first"
		if kind == stores.Search {
			advice += "; for your own JSON lines, pass --index and --id-field"
		}
		return nil, fmt.Errorf(`it is not the output of "dapr %s export"; %s`, kind, advice)
	case h.Version != formatVersion:
		return nil, fmt.Errorf("it has format version %d, and this CLI reads version %d: use the CLI that has written it", h.Version, formatVersion)
	case h.Kind != kind:
		return nil, fmt.Errorf(`it has no data of a %s: use "dapr %.20s import"`, kind.Words().Store, h.Kind)
	}
	if file, ok := r.(*os.File); ok {
		if err := reader.peekAtEnd(file); err != nil {
			return nil, err
		}
	}
	reader.advance()
	return reader, nil
}

func (r *Reader) peekAtEnd(file *os.File) error {
	info, err := file.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return err
	}
	tail := make([]byte, min(info.Size(), maxEndLine))
	if _, err := file.ReadAt(tail, info.Size()-int64(len(tail))); err != nil {
		return err
	}
	tail = bytes.TrimSpace(tail)
	var last entry
	if json.Unmarshal(tail[bytes.LastIndexByte(tail, '\n')+1:], &last) != nil || last.End == nil {
		return ErrIncomplete
	}
	r.expected = last.End.Items
	return nil
}

// next returns the next collection, item or file, and io.EOF at the end. It skips what is left of the file before.
func (r *Reader) next() (entry, error) {
	r.chunk = nil
	for r.err == nil && r.ahead.Chunk != nil {
		r.advance()
	}
	if r.err != nil {
		return entry{}, r.err
	}
	e := r.ahead
	if e.End != nil {
		return entry{}, io.EOF
	}
	r.advance()
	if e.File != nil && r.err != nil { // it may have lost its chunks
		return entry{}, r.err
	}
	return e, nil
}

// Read reads the bytes of the file that next has returned. It returns a chunk only after it has checked the following
// line, because a sidecar commits an upload with its last byte.
func (r *Reader) Read(p []byte) (int, error) {
	if len(r.chunk) == 0 && r.err == nil {
		if r.chunk = r.ahead.Chunk; r.chunk == nil {
			return 0, io.EOF
		}
		r.advance()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.chunk)
	r.chunk = r.chunk[n:]
	return n, nil
}

// advance reads the next line into ahead, or sets err.
func (r *Reader) advance() {
	r.ahead = entry{}
	if !r.scan() {
		if r.err == nil {
			r.err = ErrIncomplete
		}
		return
	}
	line := r.line
	decoder := json.NewDecoder(bytes.NewReader(r.lines.Bytes()))
	decoder.DisallowUnknownFields()
	r.ahead.length = len(r.lines.Bytes())
	err := decoder.Decode(&r.ahead)
	if err == nil && len(bytes.TrimSpace(r.lines.Bytes()[decoder.InputOffset():])) > 0 {
		err = errors.New("it has text after its JSON object")
	}
	if err == nil {
		err = r.check(r.ahead)
	}
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF) && !r.scan() && r.err == nil:
		r.err = ErrIncomplete
	case err != nil && r.err == nil:
		r.err = fmt.Errorf("%w in line %d: %.200s", ErrDamaged, line, err.Error())
	case err == nil && r.ahead.End != nil && r.scan():
		r.err = fmt.Errorf("%w in line %d: it follows the last line; import each export by itself", ErrDamaged, r.line)
	}
}

// scan moves to the next line that is not blank. It sets err if that fails before the end of the input.
func (r *Reader) scan() bool {
	for r.lines.Scan() {
		if r.line++; len(bytes.TrimSpace(r.lines.Bytes())) > 0 {
			return true
		}
	}
	if err := r.lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		r.err = fmt.Errorf("%w in line %d: it is longer than %d MiB", ErrDamaged, r.line+1, maxLine>>20)
	} else if err != nil {
		r.err = fmt.Errorf("read the export: %w", err)
	}
	return false
}

// check returns an error unless the entry can follow those before it.
func (r *Reader) check(e entry) error {
	fields := 0
	for _, isSet := range []bool{e.Collection != nil, e.Item != nil, e.File != nil, e.Chunk != nil, e.End != nil} {
		if isSet {
			fields++
		}
	}
	if fields != 1 {
		return errors.New("it must have one of collection, item, file, chunk and end")
	}
	if err := r.checkFile(e); err != nil {
		return err
	}
	r.seen.add(e)
	ofBinaryStore := e.File != nil || e.Chunk != nil
	switch {
	case e.End != nil && *e.End != r.seen:
		return fmt.Errorf("it counts %d collections and %d items, but the export has %d and %d", e.End.Collections, e.End.Items, r.seen.Collections, r.seen.Items)
	case e.End == nil && ofBinaryStore != (r.kind == stores.Binary):
		return fmt.Errorf("it does not belong to a %s", r.kind.Words().Store)
	case e.Item != nil && r.seen.Collections == 0:
		return errors.New("the item comes before the first collection")
	case e.Collection != nil && e.Collection.Name == "", e.File != nil && e.File.Name == "":
		return errors.New("the name is empty")
	}
	return nil
}

// checkFile compares the chunks of the latest file with its size.
func (r *Reader) checkFile(e entry) error {
	isChunk := e.Chunk != nil
	if isChunk && (r.file == nil || len(e.Chunk) == 0) {
		return errors.New("the chunk is empty, or belongs to no file")
	}
	r.fileBytes += int64(len(e.Chunk))
	if f := r.file; f != nil && f.Size != -1 {
		if r.fileBytes > f.Size || !isChunk && r.fileBytes < f.Size {
			return fmt.Errorf("the chunks of the file %.100q do not have its %d bytes", f.Name, f.Size)
		}
	}
	if !isChunk {
		r.file, r.fileBytes = e.File, 0
	}
	return nil
}
