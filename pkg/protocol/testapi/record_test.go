package testapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestRecordKeepsTheNewestEntries(t *testing.T) {
	for size, kept := range map[int]int{1: maxEntries, maxRecordBytes / 4: 4} {
		var r recorder[int]
		for i := range kept + 3 {
			r.add(i, size)
		}
		record, err := r.read(t.Context(), struct{}{})
		require.NoError(t, err)
		assert.Equal(t, 3, record.Dropped)
		require.Len(t, record.Items, kept)
		assert.Equal(t, 3, record.Items[0])
	}
}

func TestRecordLeavesOutLargeContent(t *testing.T) {
	var m Mode
	large := strings.Repeat("1", MaxContent+1)
	m.RecordEvent(Event{Topic: "t", Data: json.RawMessage(large), CloudEvent: json.RawMessage(large)})
	m.RecordEvent(Event{Topic: "deep", CloudEvent: json.RawMessage(strings.Repeat("[", 9998) + strings.Repeat("]", 9998))})
	m.RecordCall(Call{}, []byte(large))
	m.RecordCall(Call{}, []byte(large[2:]+"€"))
	m.RecordCall(Call{}, []byte{0xff})
	assert.Equal(t, []Event{{Topic: "t", Truncated: true}, {Topic: "deep", Truncated: true}}, m.events.record.Items)
	assert.Equal(t, []Call{{Body: large[1:], Truncated: true}, {Body: large[2:], Truncated: true}, {BodyBase64: []byte{0xff}}}, m.calls.record.Items)
}
