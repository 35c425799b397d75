package schedulerclient

// A Hold says which firings the client leaves in the scheduler, where they wait without counting as failures. Each
// includes the previous one.
type Hold int

// The holds.
const (
	HoldNothing Hold = iota
	// HoldReminders holds the reminders of actors and workflows, and the jobs that start workflows.
	HoldReminders
	// HoldAll also holds the other jobs, and delayed events.
	HoldAll
)

// SetHold replaces the hold. Running firings continue.
func (c *Client) SetHold(h Hold) { c.change(func() { c.hold = h }) }

// RemindersWanted returns a channel that is closed when the sidecar first hosts an actor type.
func (c *Client) RemindersWanted() <-chan struct{} { return c.scopeWanted }

// typesLocked returns the actor types whose reminders the client takes, sorted.
func (c *Client) typesLocked() []string {
	if c.hold >= HoldReminders || c.noScope != nil {
		return nil
	}
	return c.types
}
