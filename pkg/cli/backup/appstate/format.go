package appstate

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// An export is firstLine, followed by frames. A frame is its kind, the length of its payload, the payload, and the
// CRC-32 of all frames so far without their checksums. So a checksum also fails if an earlier frame is missing or has
// moved. Numbers have 32 bits and are big-endian.
const (
	formatName = "dapr-state-export "
	firstLine  = formatName + "1\n"

	frameHeadBytes = 5
	maxPayload     = stateapi.MaxBatchBytes
	// maxStores limits the stores of an export.
	maxStores = 1000
)

// The kinds of frames, in their order in a file.
const (
	entriesFrame = 'J' // a stateapi.EntriesBatch in JSON
	storeFrame   = 'S' // has no payload, and begins the rows of the summary's next store
	rowsFrame    = 'R' // a batch of rows, as the sidecar has sent it
	summaryFrame = 'E' // a Summary in JSON, which ends the file
)

var (
	errIncomplete = errors.New("the export is incomplete, because its command has failed or the file was cut off: export again")
	errDamaged    = errors.New("the export was changed or damaged: copy it again in binary mode, or export again")
)

// frameWriter writes an export.
type frameWriter struct {
	to       io.Writer
	checksum uint32
}

func newFrameWriter(to io.Writer) (*frameWriter, error) {
	_, err := io.WriteString(to, firstLine)
	return &frameWriter{to: to}, err
}

func (w *frameWriter) write(kind byte, payload []byte) error {
	head := binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(payload)))
	w.checksum = extend(w.checksum, head, payload)
	for _, part := range [][]byte{head, payload, binary.BigEndian.AppendUint32(nil, w.checksum)} {
		if _, err := w.to.Write(part); err != nil {
			return err
		}
	}
	return nil
}

func (w *frameWriter) writeJSON(kind byte, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.write(kind, payload)
}

func extend(checksum uint32, head, payload []byte) uint32 {
	return crc32.Update(crc32.Update(checksum, crc32.IEEETable, head), crc32.IEEETable, payload)
}

// position is a place between two frames.
type position struct {
	offset   int64
	checksum uint32
}

// frameReader reads the frames from a position on.
type frameReader struct {
	from io.Reader
	at   position
}

// newFrameReader checks the first line.
func newFrameReader(from io.Reader) (*frameReader, error) {
	start, err := io.ReadAll(io.LimitReader(from, int64(len(firstLine))))
	switch line := string(start); {
	case err != nil:
		return nil, err
	case line == firstLine:
		return &frameReader{from: from, at: position{offset: int64(len(line))}}, nil
	case strings.HasPrefix(firstLine, line):
		return nil, errIncomplete
	case line == strings.ReplaceAll(firstLine, "\n", "\r"): // a tool has converted the line ends
		return nil, errDamaged
	case strings.HasPrefix(line, formatName):
		return nil, fmt.Errorf("the export has the format version %q, which this CLI cannot read: upgrade the CLI", strings.TrimSpace(line[len(formatName):]))
	case strings.HasPrefix(line, "\x1f\x8b"):
		return nil, errors.New("the file is compressed: pipe it through gunzip")
	}
	return nil, errors.New(`this is not a file of "dapr state export"`)
}

// next reads a frame, and replaces the content of payload. The buffer grows with what arrives, so a damaged length
// cannot take more memory than the input has bytes.
func (r *frameReader) next(payload *bytes.Buffer) (kind byte, err error) {
	var head [frameHeadBytes]byte
	if _, err := io.ReadFull(r.from, head[:]); err != nil {
		return 0, explainEOF(err)
	}
	size := int64(binary.BigEndian.Uint32(head[1:]))
	if size > maxPayload {
		return 0, errDamaged
	}
	payload.Reset()
	if _, err := io.CopyN(payload, r.from, size+crc32.Size); err != nil {
		return 0, explainEOF(err)
	}
	stored := binary.BigEndian.Uint32(payload.Bytes()[size:])
	payload.Truncate(int(size))
	if stored != extend(r.at.checksum, head[:], payload.Bytes()) {
		return 0, errDamaged
	}
	r.at = position{r.at.offset + frameHeadBytes + size + crc32.Size, stored}
	return head[0], nil
}

func explainEOF(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errIncomplete
	}
	return err
}
