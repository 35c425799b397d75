package pubsub

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReplayRecordHasExactlyWhatWasAdded(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		note, want := "", map[uint64]bool{}
		for range 20 {
			s, err := parseReplayRecord(note)
			require.NoError(t, err)
			for p := range uint64(70) {
				last, has := s.spanEnd(Position{Major: p})
				require.Equal(t, want[p], has)
				require.False(t, has && want[last.Major+1], "spans that touch are one")
			}
			after, n := random.Uint64N(60), 1+random.Uint64N(4)
			require.NoError(t, s.add(Position{Major: after}, Position{Major: after + n}))
			for i := range n {
				want[after+i+1] = true
			}
			note = s.note()
		}
	}
}

func TestReplayRecordFormat(t *testing.T) {
	const stored = `{"version":1,"spans":[["0","1700000000000-2"]]}`
	s, err := parseReplayRecord(stored)
	require.NoError(t, err)
	require.Equal(t, [][2]Position{{{}, {1700000000000, 2}}}, s.Spans)
	require.JSONEq(t, stored, s.note())
	_, err = parseReplayRecord(`{"version":2}`)
	require.ErrorContains(t, err, "upgrade")
}

func FuzzPosition(f *testing.F) {
	for _, seed := range []string{"", "7", "1700000000000-2", "1-", "-1", "18446744073709551615"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var p, again Position
		if p.UnmarshalText(text) == nil {
			require.NoError(t, again.UnmarshalText([]byte(p.String())))
			require.Equal(t, p, again)
		}
	})
}
