package pubsub

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	contrib "github.com/dapr/components-contrib/pubsub"

	"github.com/hyperdapr/dapr/pkg/topicapi"
)

const (
	// maxScanned is how many events of a topic one request reads.
	maxScanned = 10_000
	// maxReplayed is how many dead letters one request replays.
	maxReplayed = 100
	// recountAfter is when a count of dead letters begins again, because the broker may have removed old ones.
	recountAfter = time.Minute
	// slotTimeout is how long a replay waits while the app is busy with other events.
	slotTimeout = time.Minute
)

// deadLetters are those of a running subscription, for one request.
type deadLetters struct {
	*consumer
	inspector Inspector
	s         *subscription
	replayed  *replayRecord
}

// deadLetterEvent is a dead letter as the event that the app has failed.
type deadLetterEvent struct {
	*cloudEvent
	stored *Stored
	origin topicapi.Origin
	// traceParent is that of the failure.
	traceParent string
}

// deadLetterCount is a count of dead letters that the next request continues.
type deadLetterCount struct {
	topicapi.Count
	of      string // the dead-letter topic and the replay record
	begun   time.Time
	scanned Position
}

func (c *consumer) deadLetters(ctx context.Context, in Inspector) (*deadLetters, error) {
	d := &deadLetters{consumer: c, inspector: in, s: c.current.Load()}
	if !c.broker.mayRead(d.s.DeadLetterTopic) {
		return nil, errForbidden(c.broker.name, d.s.DeadLetterTopic, c.block.o.AppID)
	}
	note, err := in.Note(ctx, d.deadLetterTopic(), d.noteName())
	if err == nil {
		d.replayed, err = parseReplayRecord(note)
	}
	return d, err
}

func (d *deadLetters) deadLetterTopic() string { return d.broker.prefix + d.s.DeadLetterTopic }
func (d *deadLetters) noteName() string        { return d.broker.consumerID + "||" + d.topic }

// scan calls visit with the dead letters after a position until it returns false. It returns the position that it
// has reached, and whether more can follow.
func (d *deadLetters) scan(ctx context.Context, after Position, visit func(*deadLetterEvent) bool) (reached Position, more bool, err error) {
	for scanned, again := 0, true; again; {
		again = false
		for stored, err := range d.inspector.Stored(ctx, d.deadLetterTopic(), after) {
			if err != nil {
				return after, false, err
			}
			if after, again = d.replayed.spanEnd(stored.Position); again {
				break
			}
			l, err := d.decode(stored)
			if err != nil {
				return after, false, err
			}
			if scanned++; l != nil && !visit(l) || scanned == maxScanned {
				return after, true, nil
			}
		}
	}
	return after, false, nil
}

// decode returns nil for an event that is known to come from elsewhere.
func (d *deadLetters) decode(stored *Stored) (*deadLetterEvent, error) {
	br, o := d.broker, originOf(stored.Metadata)
	if o == nil {
		o = &origin{Consumer: br.consumerID, Subscribed: d.topic, Topic: (&cloudEvent{body: objectOf(stored.Data)}).text(contrib.TopicField)}
		if o.Topic != "" && o.Topic != d.topic && (br.Matches == nil || !br.Matches(d.topic, o.Topic)) {
			return nil, nil
		}
	}
	topic := cmp.Or(o.Topic, d.topic)
	if o.Consumer != br.consumerID || o.Subscribed != d.topic || !br.scopes.mayReceive(topic, br.Matches) {
		return nil, nil
	}
	m := *stored.NewMessage
	m.Topic, m.Metadata = br.prefix+topic, maps.Clone(m.Metadata)
	delete(m.Metadata, OriginKey)
	if br.IgnoresKnownIDs && !d.s.raw { // event.deadLetter has changed the ID
		if id, ok := strings.CutSuffix((&cloudEvent{body: objectOf(m.Data)}).id(), "-"+d.s.DeadLetterTopic); ok {
			m.Data = withID(m.Data, id)
		}
	}
	r, err := toCloudEvent(&Delivery{NewMessage: &m, ID: cmp.Or(o.Delivery, stored.ID)}, br.name, topic, d.s.raw)
	return &deadLetterEvent{r, stored, o.describe(), o.TraceParent}, err
}

func (d *deadLetters) count(ctx context.Context) (topicapi.Count, error) {
	t := deadLetterCount{of: d.s.DeadLetterTopic + " " + d.replayed.note(), begun: time.Now()}
	if old := d.lastCount.Load(); old != nil && old.of == t.of && time.Since(old.begun) < recountAfter {
		t = *old
	}
	var err error
	t.scanned, t.AtLeast, err = d.scan(ctx, t.scanned, func(l *deadLetterEvent) bool {
		if t.Events++; t.Events == 1 {
			t.Oldest = l.stored.Time
		}
		return true
	})
	if err == nil {
		d.lastCount.Store(&t)
	}
	return t.Count, err
}

func (d *deadLetters) peek(ctx context.Context, after Position, p *pager) error {
	reached, more, err := d.scan(ctx, after, func(l *deadLetterEvent) bool {
		e := l.describe(l.stored, l.traceParent)
		e.Origin = &l.origin
		return p.add(e)
	})
	if more && p.Next == "" {
		p.Next = reached.String()
	}
	return err
}

// checkUnambiguous returns an error if one of the names is the position of a dead letter and the id of another. Brokers
// number their events, and so do many apps.
func (d *deadLetters) checkUnambiguous(ctx context.Context, names []string) (err error) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return new(Position).UnmarshalText([]byte(name)) != nil })
	positions, ids := make(map[string]bool), make(map[string]bool)
	var after Position
	for more := len(names) > 0; more && err == nil; {
		after, more, err = d.scan(ctx, after, func(l *deadLetterEvent) bool {
			position, id := l.stored.Position.String(), l.id()
			if slices.Contains(names, position) {
				positions[position] = true
			}
			if id != position && slices.Contains(names, id) {
				ids[id] = true
			}
			return true
		})
	}
	for _, name := range names {
		if positions[name] && ids[name] {
			return errOperator(http.StatusConflict, "%s is the position of one dead letter and the id of another: choose with --by position or --by id", name)
		}
	}
	return err
}

// replay sends dead letters to the app. Each is recorded only after the app has processed it, so that an
// interruption can repeat one, but not lose it.
func (d *deadLetters) replay(ctx context.Context, req *topicapi.Replay, after Position) (topicapi.Replayed, error) {
	answer := topicapi.Replayed{Results: []topicapi.Result{}}
	left := after // the last dead letter that stays one
	reached, more, err := d.scan(ctx, after, func(l *deadLetterEvent) bool {
		at := l.stored.Position
		result := topicapi.Result{Position: at.String(), ID: l.id()}
		byID := req.By != topicapi.ByPosition && slices.Contains(req.IDs, result.ID)
		byPosition := req.By != topicapi.ByID && slices.Contains(req.IDs, result.Position)
		if len(req.IDs) > 0 && !byID && !byPosition {
			left = at
			return true
		}
		var failure error
		if !req.Discard {
			failure = d.resend(ctx, l)
		}
		if appUnavailable(failure) {
			answer.Stopped = failure.Error()
			return false
		}
		if failure != nil {
			left, result.Error = at, failure.Error()
		} else if err := d.markReplayed(ctx, left, at); err != nil {
			answer.Stopped = fmt.Sprintf("the event %s is done, but stays a dead letter: %v", result.ID, d.broker.secrets.Err(err))
			return false
		}
		answer.Results = append(answer.Results, result)
		return len(answer.Results) < maxReplayed && ctx.Err() == nil
	})
	if more {
		answer.Next = reached.String()
	}
	if err != nil && len(answer.Results) > 0 {
		answer.Stopped, err = d.broker.secrets.Text(err.Error()), nil
	}
	return answer, err
}

// resend makes one attempt, through the routes and within the limits of the subscription.
func (d *deadLetters) resend(ctx context.Context, l *deadLetterEvent) error {
	e := &event{cloudEvent: l.cloudEvent, consumer: d.consumer}
	e.trace.Parent = cmp.Or(l.traceParent, e.trace.Parent)
	waiting, cancel := context.WithTimeout(ctx, slotTimeout)
	defer cancel()
	defer e.releaseSlot(false)
	if err := e.acquireSlot(waiting); err != nil {
		return fmt.Errorf("%w: it has not finished its other events within %s", errAppUnavailable, slotTimeout)
	}
	s := *d.s
	s.BulkSubscribe.MaxAwaitDurationMs = 1 // the next dead letter comes only after the answer
	return e.attempt(ctx, &s)
}

func (d *deadLetters) markReplayed(ctx context.Context, after, last Position) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), inspectTimeout)
	defer cancel()
	if err := d.replayed.add(after, last); err != nil {
		return err
	}
	return d.inspector.SetNote(ctx, d.deadLetterTopic(), d.noteName(), d.replayed.note())
}
