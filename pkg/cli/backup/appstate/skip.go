package appstate

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// maxSkipped limits the refused rows that an import skips. More probably have one cause, such as a missing key.
const maxSkipped = 10_000

// skipList has the values and the actors that an import neither writes nor deletes. The zero value is empty.
type skipList struct {
	// allActors adds all actors whose type is not reserved. It does not change.
	allActors bool

	mu sync.Mutex
	// found says for each unit whether the export has had it so far.
	found map[skipped]bool
}

// skipped is a stateapi.Row.Unit in a store of the target. An empty store stands for all.
type skipped struct{ store, unit string }

func (l *skipList) add(store, unit string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.found == nil {
		l.found = make(map[skipped]bool)
	}
	if strings.Contains(unit, "||") { // The scheduler's entries of an actor have no store.
		store = ""
	}
	l.found[skipped{store, unit}] = false
}

func (l *skipList) size() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.found)
}

func (l *skipList) skips(store, unit string) (skips bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range [...]skipped{{store, unit}, {"", unit}} {
		if _, listed := l.found[key]; listed {
			l.found[key] = true
			skips = true
		}
	}
	isActor := strings.Contains(unit, "||") && !reservedactor.Is(unit)
	return skips || l.allActors && isActor
}

// filter returns a batch without the skipped rows, and their number.
func (l *skipList) filter(store string, batch []byte) (rest []byte, removed int, _ error) {
	if l.size() == 0 && !l.allActors {
		return batch, 0, nil
	}
	rows, err := stateapi.DecodeBatch(batch)
	for i := range rows {
		if l.skips(store, rows[i].Unit()) {
			removed++
		} else {
			rest = stateapi.AppendRow(rest, &rows[i])
		}
	}
	return rest, removed, err
}

// skipsEntry reports whether an entry is a timer or a reminder of a skipped actor.
func (l *skipList) skipsEntry(export *Summary, e *stateapi.Entry) bool {
	actorType := e.Key.ActorType
	if kind, reserved := strings.CutPrefix(actorType, reservedactor.Prefix); reserved {
		actorType = reservedactor.Type(export.Namespace, export.AppID, kind)
	}
	return !isStateless(e) && l.skips("", actorType+"||"+e.Key.ActorID)
}

// units returns what the export has had of the list, sorted. It fails if a unit that the user has named is not among it.
func (l *skipList) units(export *Summary, named []string) (units []string, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, unit := range named {
		if !l.found[skipped{"", unit}] {
			return nil, fmt.Errorf("the export has no value or actor %.200q: give --skip the key of a value, TYPE||ID for an actor, or %s||ID for a workflow",
				unit, reservedactor.Type(export.Namespace, export.AppID, reservedactor.Workflow))
		}
	}
	for key, found := range l.found {
		if found {
			units = append(units, key.unit)
		}
	}
	slices.Sort(units)
	return units, nil
}
