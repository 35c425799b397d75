package counters

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheck(t *testing.T) {
	first := Value{1, 1}
	writes := []Write{
		{"a", "host-0", "call-1", Value{}, true},
		{"a", "host-1", "call-2", first, false}, // stored, but the response was lost
		{"a", "host-0", "call-3", first, false}, // refused
		{"a", "host-1", "call-2", Value{2, 2}, true},
		{"a", "host-1", "reminder-1", Value{3, 4}, true},
	}
	promises := []Promise{{"a", "call-1", 1}, {"a", "call-2", 3}, {"a", "reminder-1", 0}}
	last := func(v Value) map[string]Value { return map[string]Value{"a": v, "b": {}} }
	end := last(Value{4, 5})
	require.Empty(t, Check(writes, promises, end))

	require.Equal(t, []string{"two writers: host-2 and host-1 have both stored count 3 of a"},
		Check(slices.Concat(writes, []Write{{"a", "host-2", "call-4", Value{2, 2}, true}}), promises, end))
	require.Equal(t, []string{"lost write: count 4 of a by host-1", "lost reminder: reminder-1 of a"},
		Check(writes, promises, last(Value{3, 4})))
	require.Equal(t, []string{"lost increment: call-3 of a, whose response was 2", "lost increment: call-1 of a, whose response was 2"},
		Check(writes, []Promise{{"a", "call-3", 2}, {"a", "call-1", 2}}, end))
	require.Equal(t, []string{"lost reminder: reminder-2 of b"}, Check(writes, []Promise{{"b", "reminder-2", 0}}, end))
	require.Contains(t, Check(writes, promises, last(Value{9, 5})), "wrong value: nobody has written {Count:9 Write:5} for a")
}
