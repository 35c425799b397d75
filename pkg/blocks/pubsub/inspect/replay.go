package inspect

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/broker"
	"github.com/hyperdapr/dapr/pkg/blocks/pubsub/delivery"
	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

// maxReplayed is how many dead letters one request replays.
const maxReplayed = 100

// ReplayDeadLetters sends the selected dead letters after a position to the app again, or discards them if req.Discard
// is set. Only one replay runs at a time for a consumer, because each replay rewrites the stored record of which dead
// letters are done.
func ReplayDeadLetters(ctx context.Context, c *delivery.Consumer, in broker.Inspector, req *topicapi.Replay, after broker.Position) (topicapi.Replayed, error) {
	if err := c.Replaying.Acquire(ctx, 1); err != nil {
		return topicapi.Replayed{}, fmt.Errorf("wait for another replay: %w", err)
	}
	defer c.Replaying.Release(1)
	d, err := OpenDeadLetters(ctx, c, in)
	if err != nil {
		return topicapi.Replayed{}, err
	}
	// The check for ambiguous IDs scans all dead letters, so only the request for the first page needs to run it.
	if req.By == "" && req.After == "" {
		if err := d.checkUnambiguous(ctx, req.IDs); err != nil {
			return topicapi.Replayed{}, err
		}
	}
	return d.replay(ctx, req, after)
}

// replay sends one page of dead letters to the app. A dead letter is recorded as done only after the app's response, so
// an interruption can repeat a dead letter, but never lose one.
func (d *DeadLetters) replay(ctx context.Context, req *topicapi.Replay, after broker.Position) (topicapi.Replayed, error) {
	response := topicapi.Replayed{Results: []topicapi.Result{}}
	// lastKept is the position of the latest dead letter that was not selected or has failed again. A range that is
	// recorded as replayed starts after lastKept, so that this dead letter stays available.
	lastKept := after
	// Discarding calls no app, so nothing would be repeated, and one write records the whole page.
	var discarded []doneLetter
	reached, more, err := d.scan(ctx, after, func(l *deadLetterEvent) bool {
		at := l.stored.Position
		result := topicapi.Result{Position: at.String(), ID: l.ID()}
		if !selects(req, result.ID, result.Position) {
			lastKept = at
			return true
		}
		if req.Discard {
			discarded = append(discarded, doneLetter{lastKept, at, l.origin})
			response.Results = append(response.Results, result)
			return len(response.Results) < maxReplayed && ctx.Err() == nil
		}
		l.Trace.Parent = cmp.Or(l.traceParent, l.Trace.Parent)
		failure := d.consumer.Resend(ctx, d.s, l.CloudEvent)
		if delivery.AppUnavailable(failure) {
			response.Stopped = failure.Error()
			return false
		}
		if failure != nil {
			lastKept = at
			result.Error = failure.Error()
		} else if err := d.markDone(ctx, doneLetter{lastKept, at, l.origin}); err != nil {
			response.Stopped = fmt.Sprintf("the event %s is done, but stays a dead letter: %v", result.ID, d.broker.Secrets.Err(err))
			return false
		}
		response.Results = append(response.Results, result)
		return len(response.Results) < maxReplayed && ctx.Err() == nil
	})
	if err := d.markDone(ctx, discarded...); err != nil {
		response.Results = response.Results[:0]
		response.Stopped = fmt.Sprintf("some events stay dead letters: %v", d.broker.Secrets.Err(err))
	}
	if more {
		response.Next = reached.String()
	}
	if err != nil && len(response.Results) > 0 {
		response.Stopped = d.broker.Secrets.Text(err.Error())
		err = nil // an error response would hide from the client which dead letters were already replayed
	}
	return response, err
}

// selects reports whether a request for a replay includes the dead letter. A request without IDs includes all dead
// letters.
func selects(req *topicapi.Replay, id, position string) bool {
	byID := req.By != topicapi.ByPosition && slices.Contains(req.IDs, id)
	byPosition := req.By != topicapi.ByID && slices.Contains(req.IDs, position)
	return len(req.IDs) == 0 || byID || byPosition
}

// checkUnambiguous returns an error if a value by which the user selects a dead letter could mean two of them. Brokers
// number their events, and so do many apps, so "7" can be the position of one dead letter and the id of another.
func (d *DeadLetters) checkUnambiguous(ctx context.Context, names []string) (err error) {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isPosition(name) })
	positions := make(map[string]bool)
	ids := make(map[string]bool)
	var after broker.Position
	more := len(names) > 0
	for more && err == nil {
		after, more, err = d.scan(ctx, after, func(l *deadLetterEvent) bool {
			position := l.stored.Position.String()
			id := l.ID()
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
			return Errorf(http.StatusConflict, "%s is the position of one dead letter and the id of another: choose with --by position or --by id", name)
		}
	}
	return err
}

func isPosition(text string) bool {
	_, err := ParsePosition(text)
	return err == nil
}

// doneLetter is a dead letter that was replayed or discarded, as were all of its subscription between after and at.
type doneLetter struct {
	after, at broker.Position
	origin    topicapi.Origin
}

// markDone records in the broker that dead letters were replayed or discarded. The write goes on even if the client has
// disconnected, because the app may already have processed the events.
func (d *DeadLetters) markDone(ctx context.Context, letters ...doneLetter) error {
	if len(letters) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Timeout)
	defer cancel()
	var own []broker.Position
	for _, l := range letters {
		if err := d.replayed.add(l.after, l.at); err != nil {
			return err
		}
		if l.origin.AppID != "" { // A dead letter without an origin can belong to other subscriptions too.
			own = append(own, l.at)
		}
	}
	// The release comes first, because nothing would repeat it for a dead letter that the record has.
	if len(own) > 0 {
		if err := d.inspector.Release(ctx, d.deadLetterTopic(), own...); err != nil {
			return err
		}
	}
	return d.inspector.SetNote(ctx, d.deadLetterTopic(), d.noteName(), d.replayed.note())
}
