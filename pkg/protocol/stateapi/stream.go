package stateapi

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
)

// The response of ReadRows is a series of frames. A frame begins with the number of its rows and of its bytes, as
// big-endian 32-bit numbers. A frame with rows holds a batch. The last frame has no rows, and holds a streamEnd.
const frameHeaderBytes = 8

type streamEnd struct {
	Counts RowCounts `json:"counts"`
	Error  string    `json:"error,omitempty"`
}

// StreamWriter writes the response of ReadRows.
type StreamWriter struct {
	To io.Writer

	batch []byte
	rows  int
}

// Add adds a row to the stream. It does not keep the row.
func (w *StreamWriter) Add(r *Row) error {
	const overhead = 64 // is more than the flags and the varints of a row
	size := overhead + len(r.Actor) + len(r.Key) + len(r.Partition) + len(r.Value)
	if size > MaxBatchBytes {
		return fmt.Errorf("the %s has %d bytes, and the limit is %d: delete it, or make it smaller", r, size, MaxBatchBytes)
	}
	if w.rows == MaxBatchRows || len(w.batch)+size > UsualBatchBytes {
		if err := w.flush(); err != nil {
			return err
		}
	}
	w.batch = AppendRow(w.batch, r)
	w.rows++
	return nil
}

// End ends the stream. If failure is not nil, ReadStream returns its text as an error.
func (w *StreamWriter) End(counts RowCounts, failure error) error {
	if err := w.flush(); err != nil {
		return err
	}
	end := streamEnd{Counts: counts}
	if failure != nil {
		end.Error = failure.Error()
	}
	data, err := json.Marshal(end)
	if err != nil {
		return err
	}
	return w.frame(0, data)
}

func (w *StreamWriter) flush() error {
	if w.rows == 0 {
		return nil
	}
	err := w.frame(w.rows, w.batch)
	w.batch, w.rows = w.batch[:0], 0
	return err
}

func (w *StreamWriter) frame(rows int, data []byte) error {
	header := binary.BigEndian.AppendUint32(nil, uint32(rows))
	if _, err := w.To.Write(binary.BigEndian.AppendUint32(header, uint32(len(data)))); err != nil {
		return err
	}
	_, err := w.To.Write(data)
	return err
}

// ReadStream calls visit for each batch in the response of ReadRows. visit must not keep the batch. ReadStream fails if
// the stream is cut off, or if the sidecar could not read all rows.
func ReadStream(r io.Reader, visit func(batch []byte, rows int) error) (RowCounts, error) {
	const cutOff = "the sidecar has not sent all rows: %w"
	var header [frameHeaderBytes]byte
	var data []byte
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return RowCounts{}, fmt.Errorf(cutOff, err)
		}
		rows, size := binary.BigEndian.Uint32(header[:]), binary.BigEndian.Uint32(header[4:])
		if rows > MaxBatchRows || size > MaxBatchBytes {
			return RowCounts{}, errDamagedBatch
		}
		data = slices.Grow(data[:0], int(size))[:size]
		if _, err := io.ReadFull(r, data); err != nil {
			return RowCounts{}, fmt.Errorf(cutOff, err)
		}
		if rows == 0 {
			break
		}
		if err := visit(data, int(rows)); err != nil {
			return RowCounts{}, err
		}
	}
	var end streamEnd
	if err := json.Unmarshal(data, &end); err != nil {
		return RowCounts{}, fmt.Errorf(cutOff, err)
	}
	if end.Error != "" {
		return RowCounts{}, errors.New(end.Error)
	}
	return end.Counts, nil
}
