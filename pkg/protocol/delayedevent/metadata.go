package delayedevent

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// The metadata of a publish. The case of the names does not matter.
const (
	After  = "deliverAfter"
	At     = "deliverAt"
	Key    = "deliverKey"
	Cancel = "deliverCancel"
)

const (
	// MaxKey is the limit for a key, in bytes.
	MaxKey = 1024
	// maxYears is the limit for a delay.
	maxYears = 10
)

// Option returns After, At, Key or Cancel if that is the name of a metadata entry, and otherwise "".
func Option(name string) string {
	for _, option := range [...]string{After, At, Key, Cancel} {
		if len(name) == len(option) && strings.EqualFold(name, option) {
			return option
		}
	}
	return ""
}

// Named returns an option that the metadata has, or "".
func Named(metadata map[string]string) string {
	for name := range metadata {
		if option := Option(name); option != "" {
			return option
		}
	}
	return ""
}

// Without returns a copy of the metadata that lacks the options.
func Without(metadata map[string]string) map[string]string {
	rest := maps.Clone(metadata)
	maps.DeleteFunc(rest, func(name, _ string) bool { return Option(name) != "" })
	return rest
}

// Request is what the metadata of a publish asks for. The zero value is an event without a delay.
type Request struct {
	// Due is not before the time of the publish. It is zero if Cancel is set.
	Due time.Time
	// Key may be empty, unless Cancel is set.
	Key    string
	Cancel bool
}

// Parse reads the metadata of a publish at the time now. The error names the entry and the fix.
func Parse(metadata map[string]string, now time.Time) (r Request, err error) {
	given := make(map[string]string)
	for name, value := range metadata {
		option := Option(name)
		if option == "" {
			continue
		}
		if other, twice := given[option]; twice && other != value {
			return r, fmt.Errorf("%s is given twice, in different case: remove one", option)
		}
		given[option] = value
	}
	if text, ok := given[Cancel]; ok {
		if r.Cancel, err = strconv.ParseBool(text); err != nil {
			return r, fmt.Errorf("%s is %.50q: write true or false", Cancel, text)
		}
	}
	key, hasKey := given[Key]
	if err := CheckKey(key); hasKey && err != nil {
		return r, err
	}
	r.Key = key
	if r.Due, err = parseDue(given, now); err != nil {
		return r, err
	}
	switch {
	case r.Cancel && !hasKey:
		err = fmt.Errorf("%s needs the %s of the event", Cancel, Key)
	case r.Cancel && !r.Due.IsZero():
		err = fmt.Errorf("%s publishes nothing: remove %s and %s, or remove %[1]s to replace the event", Cancel, After, At)
	case hasKey && !r.Cancel && r.Due.IsZero():
		err = fmt.Errorf("%s needs %s, %s or %s; %[2]s=0s replaces the event with one that is due now", Key, After, At, Cancel)
	}
	return r, err
}

// CheckKey returns an error if an event cannot have the key.
func CheckKey(key string) error {
	if key == "" || len(key) > MaxKey || !utf8.ValidString(key) {
		return fmt.Errorf("%s is %.50q, with %d bytes: a key is UTF-8 text of 1 to %d bytes", Key, key, len(key), MaxKey)
	}
	return nil
}

func parseDue(given map[string]string, now time.Time) (due time.Time, err error) {
	after, hasAfter := given[After]
	at, hasAt := given[At]
	switch {
	case hasAfter && hasAt:
		return due, fmt.Errorf("%s and %s are both given: remove one", After, At)
	case hasAfter:
		delay, err := schedule.ParseDuration(after)
		if err != nil {
			return due, fmt.Errorf("%s: %w", After, err)
		}
		due = now.Add(delay)
	case hasAt:
		// In a query, a plus that is not escaped arrives as a space.
		if due, err = time.Parse(time.RFC3339, strings.ToUpper(strings.Replace(at, " ", "+", 1))); err != nil {
			return due, fmt.Errorf("%s is %.50q: write a time in RFC 3339 with its zone, like 2030-01-31T09:00:00Z", At, at)
		}
	default:
		return due, nil
	}
	if due.After(now.AddDate(maxYears, 0, 0)) {
		return due, errors.New("the event would be due in more than " + strconv.Itoa(maxYears) + " years, which is the limit")
	}
	due = slices.MaxFunc([]time.Time{due, now}, time.Time.Compare)
	return due.UTC().Add(time.Microsecond - 1).Truncate(time.Microsecond), nil // the scheduler would round down
}
