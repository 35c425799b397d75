package freeport

import (
	"encoding/binary"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFindInWindowsTable(t *testing.T) {
	for name, row := range map[string]tcpRow{"IPv4": tcp4Row, "IPv6": tcp6Row} {
		t.Run(name, func(t *testing.T) {
			table := binary.LittleEndian.AppendUint32(nil, 2)
			for _, socket := range []struct{ port, pid int }{{3500, 70000}, {50001, 8}} {
				r := make([]byte, row.size)
				binary.BigEndian.PutUint16(r[row.port:], uint16(socket.port))
				binary.LittleEndian.PutUint32(r[row.pid:], uint32(socket.pid))
				table = append(table, r...)
			}
			pid, ok := row.find(table, 50001)
			require.True(t, ok)
			require.Equal(t, 8, pid)
			pid, ok = row.find(table, 3500)
			require.True(t, ok)
			require.Equal(t, 70000, pid)
			require.Equal(t, []int{50001}, row.portsOf(table, []int{8, 9}))
			for _, incomplete := range [][]byte{table, table[:len(table)-1], table[:3], nil} {
				_, ok = row.find(incomplete, 1)
				require.False(t, ok)
			}
		})
	}
}

func FuzzFind(f *testing.F) {
	f.Add([]byte{1, 0, 0, 0}, 80)
	f.Add(append([]byte{255, 255, 255, 255}, make([]byte, 60)...), 0)
	f.Fuzz(func(_ *testing.T, table []byte, port int) {
		tcp4Row.find(table, port)
		tcp6Row.find(table, port)
	})
}
