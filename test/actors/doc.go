// Package actors tests actors, reminders and jobs with real processes: sidecars, and the services that they need.
package actors
