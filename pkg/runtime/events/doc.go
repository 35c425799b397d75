// Package events has what the sources of events share, which are subscriptions, input bindings and jobs: an event's
// metadata as headers, its way to an actor or a workflow, and the reasons for dropping it.
package events
