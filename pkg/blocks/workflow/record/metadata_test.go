package record

import (
	"testing"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
)

func FuzzMetadata(f *testing.F) {
	m := metadata{generation: 2, run: 7, name: "order", key: "acme", knowsKey: true, created: -5, first: 2}
	for t := range tables {
		m.spans[t] = span{start: 10 * t, length: t + 1, extent: 90}
	}
	f.Add(m.encode(1))
	f.Add([]byte(`{"InboxLength":1,"HistoryLength":2,"Generation":3}`))
	f.Add([]byte{2 << 3, 0xff, 0xff, 0xff, 0x7f})
	f.Fuzz(func(t *testing.T, row []byte) {
		m, err := decodeMetadata(row)
		if err != nil {
			return
		}
		row, m.fromDapr = m.encode(1), false
		again, err := decodeMetadata(row)
		require.NoError(t, err)
		require.Equal(t, m, again)

		var dapr protos.BackendWorkflowStateMetadata
		require.NoError(t, proto.Unmarshal(row, &dapr))
		require.Equal(t, m.generation, dapr.GetGeneration())
		for table, length := range [tables]uint64{
			history: dapr.GetHistoryLength(), inbox: dapr.GetInboxLength(), signatures: dapr.GetSignatureLength(),
			certificates: dapr.GetSigningCertificateLength(), externalCertificates: dapr.GetExternalSigningCertificateLength(),
		} {
			require.EqualValues(t, m.spans[table].length, length)
		}
	})
}

func FuzzToken(f *testing.F) {
	f.Add(position{-1, "a b"}.token())
	f.Add("MSAx")
	f.Fuzz(func(t *testing.T, token string) {
		p, err := decodeToken(token)
		if err != nil {
			require.ErrorIs(t, err, ErrInvalid)
			return
		}
		again, err := decodeToken(p.token())
		require.NoError(t, err)
		require.Equal(t, p, again)
	})
}
