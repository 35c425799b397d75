package diagnostics

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// This file keeps public names readable. The user of a database is often called like its app. To hide that word would
// leave no report that names the app, and the gaps would give the word away.

// maxNames limits the names that the Recorder learns from calls and failures.
const maxNames = 1000

// plainName matches an app ID, a topic or a type, but not a URL.
var plainName = regexp.MustCompile(`^[\w.-]{1,100}$`)

type publicNames struct {
	mu  sync.RWMutex
	all []string
}

// AddPublicName keeps Hide from hiding a name, such as the app's ID.
func (r *Recorder) AddPublicName(name string) {
	r.names.mu.Lock()
	defer r.names.mu.Unlock()
	if len(r.names.all) < maxNames && !slices.Contains(r.names.all, name) && plainName.MatchString(name) {
		r.names.all = append(r.names.all, strings.Clone(name))
	}
}

// learnNames adds the topic of a subject, and its name if that is one of an app, an actor type or an activity.
func (r *Recorder) learnNames(s symptom.Subject) {
	r.AddPublicName(s.Topic)
	if slices.Contains([]symptom.Kind{symptom.Calls, symptom.Actor, symptom.Reminders, symptom.Activity}, s.Kind) {
		r.AddPublicName(s.Name)
	}
}

// isInPublicName reports whether text[from:to] lies within a public name.
func (r *Recorder) isInPublicName(text string, from, to int) bool {
	covers := func(name string) bool {
		start := max(to-len(name), 0)
		end := min(from+len(name), len(text))
		return start <= from && strings.Contains(text[start:end], name)
	}
	if known := r.components.Load(); known != nil {
		for name := range *known {
			if covers(name) {
				return true
			}
		}
	}
	r.names.mu.RLock()
	defer r.names.mu.RUnlock()
	return covers("localhost") || slices.ContainsFunc(r.names.all, covers)
}

// withPublicNames returns hidden, which is text with placeholders, after it has put back what is a part of a public name.
func (r *Recorder) withPublicNames(text, hidden string) string {
	if hidden == text {
		return text
	}
	pieces := strings.Split(hidden, secrettext.Placeholder)
	var restored strings.Builder
	restored.WriteString(pieces[0])
	from := min(len(pieces[0]), len(text))
	for _, next := range pieces[1:] {
		to := len(text)
		if at := strings.Index(text[from:], next); at >= 0 && next != "" {
			to = from + at
		}
		gap := secrettext.Placeholder
		if to > from && r.isInPublicName(text, from, to) {
			gap = text[from:to]
		}
		restored.WriteString(gap + next)
		from = min(to+len(next), len(text))
	}
	return restored.String()
}
