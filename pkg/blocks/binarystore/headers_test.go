package binarystore

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzRange(f *testing.F) {
	for _, header := range []string{"bytes=0-0", "bytes=-1", "bytes=3-", "bytes=1-99999999999999999999", "bytes=99999999999999999999-"} {
		f.Add(header, uint32(10))
		f.Add(header, uint32(0))
	}
	f.Fuzz(func(t *testing.T, header string, size uint32) {
		wanted, valid := parseRange(header)
		if part, satisfiable := wanted.within(int64(size)); valid && satisfiable {
			require.GreaterOrEqual(t, part.Offset, int64(0))
			require.Equal(t, size > 0, part.Length > 0)
			require.LessOrEqual(t, part.Offset+part.Length, int64(size))
		}
	})
}
