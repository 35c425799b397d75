package stateapi_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// Exports have this format, so it never changes.
const batchV1 = "\x01" + "\x01\x80\x01\x04t||1\x01\xff\x00\x02{}" + "\x02\x00\x00\x01k\x01p\x00"

var rowsV1 = []stateapi.Row{
	{Actor: "t||1", Key: "\xff", Value: []byte("{}"), JSON: true, Expires: time.Unix(128, 0)},
	{Key: "k", Partition: "p", Value: []byte{}, Encrypted: true},
}

func streamOf(tb testing.TB, rows []stateapi.Row) []byte {
	tb.Helper()
	var stream bytes.Buffer
	w := stateapi.StreamWriter{To: &stream}
	for i := range rows {
		require.NoError(tb, w.Add(&rows[i]))
	}
	require.NoError(tb, w.End(stateapi.RowCounts{}, nil))
	return stream.Bytes()
}

func rowsOf(stream []byte) (all []stateapi.Row, err error) {
	_, err = stateapi.ReadStream(bytes.NewReader(stream), func(batch []byte, _ int) error {
		rows, err := stateapi.DecodeBatch(bytes.Clone(batch))
		all = append(all, rows...)
		return err
	})
	return all, err
}

func TestBatchOfVersion1(t *testing.T) {
	rows, err := stateapi.DecodeBatch([]byte(batchV1))
	require.NoError(t, err)
	require.Equal(t, rowsV1, rows)
	_, err = stateapi.DecodeBatch([]byte("\x02"))
	require.ErrorContains(t, err, "upgrade")
}

func TestStreamIsWholeOrAnError(t *testing.T) {
	stream := streamOf(t, rowsV1)
	for n := range stream {
		_, err := rowsOf(stream[:n])
		require.ErrorContains(t, err, "not sent all rows")
	}
	rows, err := rowsOf(streamOf(t, make([]stateapi.Row, stateapi.MaxBatchRows+1)))
	require.NoError(t, err)
	require.Len(t, rows, stateapi.MaxBatchRows+1)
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
