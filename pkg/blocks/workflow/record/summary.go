package record

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
)

// Get describes an instance, with the details. It makes two reads, however long the history is, unless Dapr has made
// the last write or a row is damaged. The error may be ErrNotFound. Damage is no error: see Summary.Damage.
func (s *Store) Get(ctx context.Context, id string) (Summary, error) {
	item, err := s.backend.GetActorKey(ctx, s.actorType, id, metadataKey)
	if err != nil {
		return Summary{}, fmt.Errorf("load workflow instance %s: %w", id, err)
	}
	if !found(item) {
		return Summary{}, ErrNotFound
	}
	m, err := decodeMetadata(item.Data)
	if err != nil || m.fromDapr || !m.exists() {
		return s.summarize(ctx, id)
	}
	return s.details(ctx, id, &m)
}

// details reads the rows that m points to.
func (s *Store) details(ctx context.Context, id string, m *metadata) (Summary, error) {
	start := m.spans[history].start
	keys := []string{customStatusKey, rowKey(inbox, m.spans[inbox].start)}
	if m.first > 0 {
		keys[1] = rowKey(history, start+m.first-1)
	}
	stalled := m.last == 0 && m.status == protos.OrchestrationStatus_ORCHESTRATION_STATUS_STALLED && m.spans[history].length > 0
	if m.last > 0 {
		keys = append(keys, rowKey(history, start+m.last-1))
	} else if stalled {
		keys = append(keys, rowKey(history, start+m.spans[history].length-1))
	}
	if m.first > 1 {
		keys = append(keys, rowKey(history, start+m.first-2))
	}
	items, err := s.readRows(ctx, id, m.tagged, nil, keys...)
	if err != nil {
		return Summary{}, fmt.Errorf("load workflow instance %s: %w", id, err)
	}
	summary := m.summary(id)
	summary.CustomStatus, err = decodeCustomStatus(items[0].Data)
	summary.Start = decodeEvent(items[1].Data)
	summary.Key = workflowkey.Of(summary.Start)
	whole := err == nil && summary.Start.GetExecutionStarted() != nil && timeOf(summary.Start) == m.created
	if m.last > 0 {
		summary.End = decodeEvent(items[2].Data)
		whole = whole && summary.End.GetExecutionCompleted() != nil
	} else if stalled {
		summary.Stall = decodeEvent(items[2].Data)
		whole = whole && summary.Stall.GetExecutionStalled() != nil
	}
	if m.first > 1 {
		summary.FirstTurn = asTurn(decodeEvent(items[len(items)-1].Data))
	}
	if !whole { // it is damaged, or was written in the meantime
		return s.summarize(ctx, id)
	}
	return summary, nil
}

func asTurn(e *protos.HistoryEvent) *protos.HistoryEvent {
	if e.GetWorkflowStarted() == nil {
		return nil
	}
	return e
}

// FirstTurn returns what Summary.FirstTurn would be.
func (in *Instance) FirstTurn() *protos.HistoryEvent {
	if i := slices.Index(in.History, in.progress.Started); i > 0 {
		return asTurn(in.History[i-1])
	}
	return nil
}

// decodeEvent returns nil for a damaged row.
func decodeEvent(row []byte) *protos.HistoryEvent {
	e := new(protos.HistoryEvent)
	if proto.Unmarshal(row, e) != nil {
		return nil
	}
	return e
}

// summarize is Get from all rows.
func (s *Store) summarize(ctx context.Context, id string) (Summary, error) {
	in, err := s.Load(ctx, id)
	damage, damaged := errors.AsType[*DamagedError](err)
	if err != nil && !damaged {
		return Summary{}, err
	}
	summary := in.Summary()
	summary.Start, summary.End, summary.Stall = in.progress.Start(in.Inbox), in.progress.Ended, in.progress.Stall
	summary.FirstTurn, summary.CustomStatus, summary.Damage = in.FirstTurn(), in.CustomStatus, damage
	return summary, nil
}

// completeFromDapr fills the summary in the metadata of an instance that Dapr wrote. The error may be ErrNotFound.
func (s *Store) completeFromDapr(ctx context.Context, id string, m *metadata) error {
	// The rows at both ends are enough for an instance that has finished.
	const ends = 2
	if length := m.spans[history].length; length > 0 {
		head := min(ends, length)
		tail := max(head, length-ends)
		items, err := s.readRows(ctx, id, false, nil, appendKeys(appendKeys(nil, history, 0, head), history, tail, length)...)
		if err != nil {
			return err
		}
		var p progress
		for i, item := range items {
			if i >= head {
				i += tail - head
			}
			p.add(i, decodeEvent(item.Data))
		}
		if p.Started != nil && p.Ended != nil {
			p.summarize(m, nil)
			return nil
		}
	}
	in, err := s.Load(ctx, id)
	if err != nil && !errors.As(err, new(*DamagedError)) {
		return err
	}
	*m = in.meta
	return nil
}

// maxSummaries limits the summaries in memory. Each takes about 200 bytes.
const maxSummaries = 100_000

// summaries remembers what lists have found out about the instances whose metadata lacks the summary, because Dapr
// wrote it, or the key.
type summaries struct {
	mu   sync.Mutex
	byID map[string]remembered
}

type remembered struct {
	row, name, key   string // row is the metadata that the rest belongs to
	created, updated int64
	status           protos.OrchestrationStatus
}

// recall fills the summary in m, if that is known for this metadata row.
func (s *summaries) recall(id string, row []byte, m *metadata) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, ok := s.byID[id]
	if !ok || r.row != string(row) {
		return false
	}
	m.name, m.created, m.updated, m.status = r.name, r.created, r.updated, r.status
	m.key, m.knowsKey = r.key, true
	return true
}

// replace forgets all but these.
func (s *summaries) replace(byID map[string]remembered) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byID = byID
}
