package statetransfer_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
)

// Exports have this format, so it never changes.
const batchV1 = "\x01" + "\x01\x80\x01\x04t||1\x01\xff\x00\x02{}" + "\x02\x00\x00\x01k\x01p\x00"

var rowsV1 = []statetransfer.Row{
	{Actor: "t||1", Key: "\xff", Value: []byte("{}"), JSON: true, Expires: time.Unix(128, 0)},
	{Key: "k", Partition: "p", Value: []byte{}, Encrypted: true},
}

func streamOf(tb testing.TB, rows []statetransfer.Row) []byte {
	tb.Helper()
	var stream bytes.Buffer
	w := statetransfer.StreamWriter{To: &stream}
	for i := range rows {
		require.NoError(tb, w.Add(&rows[i]))
	}
	require.NoError(tb, w.End(statetransfer.RowCounts{}, nil))
	return stream.Bytes()
}

func rowsOf(stream []byte) (all []statetransfer.Row, err error) {
	_, err = statetransfer.ReadStream(bytes.NewReader(stream), func(batch []byte, _ int) error {
		rows, err := statetransfer.DecodeBatch(bytes.Clone(batch))
		all = append(all, rows...)
		return err
	})
	return all, err
}

func TestBatchOfVersion1(t *testing.T) {
	rows, err := statetransfer.DecodeBatch([]byte(batchV1))
	require.NoError(t, err)
	require.Equal(t, rowsV1, rows)
	_, err = statetransfer.DecodeBatch([]byte("\x02"))
	require.ErrorContains(t, err, "upgrade")
}

func TestStreamIsWholeOrAnError(t *testing.T) {
	stream := streamOf(t, rowsV1)
	for n := range stream {
		_, err := rowsOf(stream[:n])
		require.ErrorContains(t, err, "not sent all rows")
	}
	rows, err := rowsOf(streamOf(t, make([]statetransfer.Row, statetransfer.MaxBatchRows+1)))
	require.NoError(t, err)
	require.Len(t, rows, statetransfer.MaxBatchRows+1)
}

func FuzzRows(f *testing.F) {
	f.Add(streamOf(f, rowsV1))
	f.Fuzz(func(t *testing.T, stream []byte) {
		rows, _ := rowsOf(stream)
		again, err := rowsOf(streamOf(t, rows))
		require.NoError(t, err)
		require.Equal(t, rows, again)
	})
}
