package explain

import (
	"fmt"
	"time"
)

// HasBacklog reports whether events of raise-or-start wait for the workflow to consume earlier ones.
func (f *Facts) HasBacklog() bool { return f.HeldBack+f.Unread > 0 }

func (f *Facts) ofBacklog() wait {
	w := wait{
		Kind: "backlog", What: fmt.Sprintf("its workflow to take a backlog of events, with %d left", f.HeldBack+f.Unread),
		Remedy: "they follow by themselves as it consumes the earlier ones, or go to the next instance",
	}
	for _, e := range f.Inbox {
		if e.GetEventRaised() != nil {
			w.Since = timeOf(e)
			break
		}
	}
	if f.Unread > 0 {
		w.What += fmt.Sprintf(" (it changes too fast to read the last %d, which may include results of the steps above)", f.Unread)
	}
	return w
}

// lastChange returns the latest time in the history. Its last event may be an old one from a backlog.
func (f *Facts) lastChange() (last time.Time) {
	for _, e := range f.History {
		if at := timeOf(e); at.After(last) {
			last = at
		}
	}
	return last
}
