package appstate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/system/panics"
)

// file is an export whose frames have all been verified. An import reads it several times.
type file struct {
	data    io.ReaderAt
	summary Summary
	// sections has the entries, and then the rows of each store of the summary.
	sections []section
}

// section is a series of frames of one kind.
type section struct{ start, end position }

// withFile verifies an export, and calls use with it. Input that can be read only once is copied to a temporary file.
func withFile(ctx context.Context, in io.Reader, progress *Progress, use func(*file) error) error {
	data, size := regularFile(in)
	if data == nil {
		temporary, err := newScratch()
		if err != nil {
			return err
		}
		defer temporary.discard()
		data = temporary
		in = io.TeeReader(in, temporary)
	}
	progress.begin("Reading the export", byteUnit, size)
	f := &file{data: data}
	if err := f.verify(ctx, in, progress); err != nil {
		return err
	}
	return use(f)
}

// regularFile returns the unread part of in with its size, or nil if in is not a regular file.
func regularFile(in io.Reader) (io.ReaderAt, int64) {
	f, ok := in.(*os.File)
	if !ok {
		return nil, 0
	}
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, 0
	}
	offset, err := f.Seek(0, io.SeekCurrent)
	if err != nil {
		return nil, 0
	}
	rest := io.NewSectionReader(f, offset, info.Size()-offset)
	return rest, rest.Size()
}

// verify reads all frames, and sets the summary and the sections.
func (f *file) verify(ctx context.Context, in io.Reader, progress *Progress) error {
	r, err := newFrameReader(in)
	if err != nil {
		return err
	}
	f.sections = []section{{r.at, r.at}}
	var payload bytes.Buffer
	for ctx.Err() == nil {
		kind, err := r.next(&payload)
		if err != nil {
			return err
		}
		progress.advance(payload.Len())
		switch stores := len(f.sections) - 1; {
		case kind == entriesFrame && stores == 0, kind == rowsFrame && stores > 0:
			f.sections[stores].end = r.at
		case kind == storeFrame && stores < maxStores:
			f.sections = append(f.sections, section{r.at, r.at})
		case kind == summaryFrame:
			if err := json.Unmarshal(payload.Bytes(), &f.summary); err != nil || len(f.summary.Stores) != stores {
				return errDamaged
			}
			return expectEOF(in)
		default:
			return errDamaged
		}
	}
	return context.Cause(ctx)
}

func expectEOF(in io.Reader) error {
	rest, err := io.ReadAll(io.LimitReader(in, 1))
	if len(rest) > 0 {
		return errors.New("more data follows the end of the export: keep each export in a file of its own")
	}
	return err
}

// each calls visit with the payload of each frame of a section, from several goroutines. visit must not keep the payload.
func (f *file) each(ctx context.Context, s section, goroutines int, visit func(context.Context, []byte) error) error {
	r := &frameReader{from: io.NewSectionReader(f.data, s.start.offset, s.end.offset-s.start.offset), at: s.start}
	var mu sync.Mutex
	next := func(payload *bytes.Buffer) (more bool, err error) {
		mu.Lock()
		defer mu.Unlock()
		if r.at == s.end { // the checksum is compared too, because another export may have replaced the content
			return false, nil
		}
		if _, err := r.next(payload); err != nil {
			return false, fmt.Errorf("read the file again: %w", err)
		}
		return true, nil
	}
	group, ctx := panics.WithContext(ctx)
	for range goroutines {
		group.Go(func() error {
			var payload bytes.Buffer
			for {
				if more, err := next(&payload); !more {
					return err
				}
				if err := visit(ctx, payload.Bytes()); err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}

// eachEntries calls visit with one batch of the scheduler's entries after the other.
func (f *file) eachEntries(ctx context.Context, visit func(context.Context, stateapi.EntriesBatch) error) error {
	return f.each(ctx, f.sections[0], 1, func(ctx context.Context, payload []byte) error {
		var batch stateapi.EntriesBatch
		if err := json.Unmarshal(payload, &batch); err != nil {
			return errDamaged
		}
		return visit(ctx, batch)
	})
}
