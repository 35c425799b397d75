package record

import (
	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/history/workflowhistory"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// progress has what the metadata says of a history. It follows the history event by event, so that a commit looks only
// at the new ones.
type progress struct {
	workflowhistory.Progress
	first, last int // as in metadata
	updated     int64
}

// add takes in the event with this position in the history, from 0.
func (p *progress) add(position int, e *protos.HistoryEvent) {
	p.Add(e)
	// A raised event can be much older than its turn, or than the instance, if it comes from a backlog.
	if at := timeOf(e); at > p.updated || e.GetEventRaised() == nil {
		p.updated = at
	}
	if p.first == 0 && p.Started != nil {
		p.first = position + 1
	}
	if p.last == 0 && p.Ended != nil {
		p.last = position + 1
	}
}

// summarize writes the summary into m. If the start event is lost, the name, the key and the time of creation stay.
func (p *progress) summarize(m *metadata, waiting []*protos.HistoryEvent) {
	if start := p.Start(waiting); start != nil {
		m.name, m.created = start.GetExecutionStarted().GetName(), timeOf(start)
		m.key, m.knowsKey = workflowkey.Of(start), true
	}
	if m.first, m.last, m.updated = p.first, p.last, p.updated; m.updated == 0 {
		m.updated = m.created
	}
	m.status = m.ticket.Status(p.Progress, waiting)
}

func timeOf(e *protos.HistoryEvent) int64 {
	return e.GetTimestamp().AsTime().UnixNano()
}
