package storemove

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// The actor store has a copy of the stateapi.Origin of the app's entries. A scheduler with another one lacks them.
// The copy is replaced only when the loss is resolved or accepted, so all replicas and transfers notice it.

const (
	// originLayout begins with a word, so that no driver takes the note for JSON.
	originLayout = "at:" + time.RFC3339Nano
	// splitMark ends the copy if the app may have entries in two schedulers. A return to the former one then resolves nothing.
	splitMark = " split"
)

// comparison has the origin that the store remembers, and the scheduler's.
type comparison struct {
	// note is the stored text of former and isSplit.
	note            string
	former, current stateapi.Origin
	isSplit         bool
}

// compareOrigins uses fallback if the app has no actor store, or one that remembers no scheduler.
func (a App) compareOrigins(ctx context.Context, fallback stateapi.Origin) (c comparison, err error) {
	c.note, err = a.States.SchedulerNote(ctx)
	if err != nil && !errors.Is(err, state.ErrNoActorStore) {
		return c, err
	}
	var times string
	times, c.isSplit = strings.CutSuffix(c.note, splitMark)
	c.former = parseOrigin(times)
	if c.former.Since.IsZero() {
		c.former = fallback
	}
	if a.Scheduler == nil {
		return c, nil
	}
	call := stateapi.OriginCall{
		Owner: stateapi.Owner{ScopedApp: schedulerapi.ScopedApp{Namespace: a.Namespace, AppID: a.ID}, Scoped: a.Scope != nil},
		Used:  !c.former.Since.IsZero() || a.Scheduler.Used(),
	}
	c.current, err = schedulerapi.Call[stateapi.Origin](ctx, a.Scheduler.Retrying(), schedulerapi.EntriesOrigin, call)
	return c, err
}

// id returns the name by which the user accepts the scheduler.
func (c comparison) id() string { return strconv.FormatInt(c.current.Since.UnixMilli(), 36) }

// relation takes the value of AcceptSchedulerVariable.
func (c comparison) relation(accept string) stateapi.Relation {
	isOther := !c.current.Since.Equal(c.former.Since)
	restored := c.current.Imported.After(c.former.Since) && c.current.Imported.After(c.former.Imported)
	switch {
	case c.former.Since.IsZero():
		return stateapi.NotCompared
	case accept == acceptAny, accept == c.id():
		return stateapi.SameScheduler
	case isOther && restored:
		return stateapi.RestoredScheduler
	case isOther:
		return stateapi.OtherScheduler
	case c.isSplit && !restored:
		return stateapi.SplitScheduler
	}
	return stateapi.SameScheduler
}

// remember replaces the store's copy with the scheduler's origin, if the scheduler has one.
func (a App) remember(ctx context.Context, c comparison) error {
	text := formatOrigin(c.current)
	if c.current.Since.IsZero() || text == c.note {
		return nil
	}
	return a.States.SetSchedulerNote(ctx, text)
}

func (a App) rememberSplit(ctx context.Context, c comparison) error {
	if c.isSplit {
		return nil
	}
	return a.States.SetSchedulerNote(ctx, formatOrigin(c.former)+splitMark)
}

func formatOrigin(o stateapi.Origin) string {
	return o.Since.UTC().Format(originLayout) + " " + o.Imported.UTC().Format(originLayout)
}

// parseOrigin returns zero for a missing note. A pluggable store may respond to a missing key with some other value.
func parseOrigin(note string) (o stateapi.Origin) {
	since, imported, _ := strings.Cut(note, " ")
	o.Since, _ = time.Parse(originLayout, since)
	o.Imported, _ = time.Parse(originLayout, imported)
	return o
}
