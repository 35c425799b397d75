package queueview

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/explain"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/lanes"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/runqueue"
	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// maxNamed limits the holders that an explanation names.
const maxNamed = 5

// Explain returns the wait of a queued instance, and sets Queue and Holders of e. It also returns the wait of a
// terminated instance that keeps its slot, and nil for any other instance.
func (v View) Explain(ctx context.Context, s record.Summary, e *workflowapi.Explanation) *workflowapi.Wait {
	if s.Ticket.Awaits == record.ActivitiesGate {
		return &workflowapi.Wait{
			Kind: "queue", What: "its running activities: it keeps its slot until they have ended or timed out", Since: s.Updated,
			Remedy: freeAtOnce(s.ID),
		}
	}
	if !s.Ticket.Queued() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	name := runqueue.NameOf(s.Ticket.Awaits, s.Start)
	place, placeErr := v.Queues.Place(ctx, name, s.ID, s.Ticket.ID)
	status, err := v.Queues.Describe(ctx, name, maxHolders)
	e.Queue = placeOf(s, place)
	l := v.limitOf(name, s.Key, place, status)
	w := &workflowapi.Wait{Kind: "queue", What: l.text, Limit: l.text, Since: s.Created}
	if err := cmp.Or(placeErr, err); err != nil {
		w.What += ", whose queue cannot be read: " + err.Error()
		w.Remedy = "check the state store"
		return w
	}
	if place.Position == 0 {
		w.What += ", whose queue it is entering or leaving"
		w.Remedy = "if that lasts while the app has a worker: " + explain.Command("recover", s.ID)
		return w
	}
	w.What += ": " + e.Queue.Place()
	if others := status.Waiting - place.Waiting; others > 0 && !l.perKey {
		w.What += ", taking turns with " + quantity.Count(others, "instance") + " of other keys"
	}
	holders := v.holders(ctx, l.holders)
	holders = holders[:min(len(holders), maxNamed)]
	for _, h := range holders {
		e.Holders = append(e.Holders, workflowapi.Holder{ID: h.ID, Status: h.status})
	}
	w.What += heldBy(holders, l.running)
	w.Remedy = "it starts by itself when its turn comes"
	switch {
	case len(holders) > 0 && (holders[0].standsStill() || holders[0].status == "TERMINATED"):
		w.Remedy = holders[0].remedy()
	case len(holders) > 0:
		w.Remedy += "; see what a holder waits for: " + explain.Command("explain", holders[0].ID)
	case l.perKey:
		w.Remedy += "; find the holders: " + explain.Command("list --filter-status RUNNING,SUSPENDED,STALLED --filter-key", s.Key)
	}
	return w
}

func freeAtOnce(id string) string {
	return "to free the slot while they run: " + explain.Command("purge", id) + " --force"
}

// limit is what an instance waits for. holders has the known ones of the running instances that count toward it.
type limit struct {
	text    string
	perKey  bool
	running int
	holders []lanes.Member
}

// limitOf prefers a full limit of the key, because the end of another key's instance would not help then.
func (v View) limitOf(name runqueue.Name, key string, place lanes.Place, status runqueue.Status) limit {
	l := limit{text: "maxRunning of " + name.Of, running: status.Running, holders: status.Holders}
	switch limits := v.Queues.Limits(name); {
	case name.Gate == record.OrderingGate:
		l.text = "the ordering key " + name.Of
	case key != "" && full(place.Running, limits.PerKey):
		return limit{
			text: fmt.Sprintf("perKey.maxRunning (%d for %s with the key %s)", limits.PerKey, name.Of, key), perKey: true, running: place.Running,
			holders: slices.DeleteFunc(slices.Clone(status.Holders), func(m lanes.Member) bool { return m.Key != key }),
		}
	case limits.Total > 0:
		l.text = fmt.Sprintf("maxRunning (%d for %s)", limits.Total, name.Of)
	}
	return l
}

// heldBy returns a text such as "; held by a (suspended), b and 3 more".
func heldBy(holders []holder, running int) string {
	if len(holders) == 0 {
		return ""
	}
	names := make([]string, len(holders))
	for i, h := range holders {
		names[i] = h.ID
		if h.status != "" && h.status != "RUNNING" {
			names[i] += " (" + strings.ToLower(h.status) + ")"
		}
	}
	text := "; held by " + strings.Join(names, ", ")
	if more := running - len(holders); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// remedy says how to free the slot of a holder that stands still. Only the final command has the ID, because
// clients take all text from the first "dapr workflow" on for that command.
func (h holder) remedy() string {
	switch h.status {
	case "TERMINATED":
		return "the holder is terminated, but keeps its slot until its running activities have ended or timed out; " + freeAtOnce(h.ID)
	case "SUSPENDED":
		return "the holder is suspended, and keeps its slot. Terminate it, or resume it: " + explain.Command("resume", h.ID)
	}
	return "the holder is stalled, and keeps its slot. Remove the cause of the stall, or end it: " + explain.Command("terminate", h.ID)
}
