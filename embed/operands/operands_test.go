package operands

import (
	"bytes"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func roundTrip(t *testing.T, code []byte) {
	t.Helper()
	for _, arm := range []bool{false, true} {
		split := bytes.Clone(code)
		Split(split, arm)
		joined, err := io.ReadAll(Join(bytes.NewReader(split), int64(len(code)), arm))
		require.NoError(t, err)
		require.True(t, bytes.Equal(code, joined), "arm64: %v", arm)
	}
}

func TestSeveralBlocks(t *testing.T) {
	code := make([]byte, blockSize+1001)
	_, err := rand.NewChaCha8([32]byte{}).Read(code)
	require.NoError(t, err)
	roundTrip(t, code)
}

func TestCallsOfOneFunctionBecomeEqual(t *testing.T) {
	amd64 := []byte{0xe8, 0x0f, 0, 0, 0, 0xe8, 0x0a, 0, 0, 0, 0xc3}
	Split(amd64, false)
	require.Equal(t, []byte{0xe8, 0xe8, 0xc3, 0, 0, 0, 0x10, 0, 0, 0, 0x10}, amd64)

	arm64 := []byte{0x04, 0, 0, 0x94, 0x03, 0, 0, 0x94}
	Split(arm64, true)
	require.Equal(t, []byte{0x94, 0x94, 0, 0, 4, 0, 0, 4}, arm64)
}

func FuzzRoundTrip(f *testing.F) {
	f.Add([]byte{})
	f.Add([]byte{0x48, 0x8d, 0x05, 0xe8, 0xe8, 0xe8, 0xe8, 0xf0, 0xe8})
	f.Fuzz(roundTrip)
}
