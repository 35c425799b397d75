// Package historytest makes histories of workflows for tests.
package historytest

import (
	"strings"
	"testing"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// Minute returns the time of the event with this index.
func Minute(n int) time.Time { return time.Unix(int64(n)*60, 0).UTC() }

// History makes an event of each line, which is in protobuf's text format. An event without an ID gets -1.
func History(tb testing.TB, lines ...string) []*protos.HistoryEvent {
	tb.Helper()
	events := make([]*protos.HistoryEvent, len(lines))
	for i, line := range lines {
		if !strings.HasPrefix(line, "eventId") {
			line = "eventId:-1 " + line
		}
		events[i] = new(protos.HistoryEvent)
		if err := prototext.Unmarshal([]byte(line), events[i]); err != nil {
			tb.Fatalf("%s: %v", line, err)
		}
		events[i].Timestamp = timestamppb.New(Minute(i))
	}
	return events
}
