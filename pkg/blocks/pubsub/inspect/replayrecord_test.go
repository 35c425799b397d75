package inspect

import (
	"math/rand/v2"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
)

func TestReplayRecordHasExactlyWhatWasAdded(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		note, want := "", map[uint64]bool{}
		for range 20 {
			s, err := parseReplayRecord(note)
			require.NoError(t, err)
			for p := range uint64(70) {
				last, has := s.spanEnd(broker.Position{Major: p})
				require.Equal(t, want[p], has)
				require.False(t, has && want[last.Major+1], "spans that touch are one")
			}
			after, n := random.Uint64N(60), 1+random.Uint64N(4)
			require.NoError(t, s.add(broker.Position{Major: after}, broker.Position{Major: after + n}))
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
	require.Equal(t, [][2]broker.Position{{{}, {Major: 1700000000000, Minor: 2}}}, s.Spans)
	require.JSONEq(t, stored, s.note())
	_, err = parseReplayRecord(`{"version":2}`)
	require.ErrorContains(t, err, "upgrade")
}
