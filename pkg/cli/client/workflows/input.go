package workflows

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/hyperdapr/dapr/pkg/text/schedule"
)

// ParseData returns what a user has typed as the JSON that the SDKs expect. Plain text becomes a JSON string. Text
// that begins like an object, an array or a string must be one, or else the error wraps a *json.SyntaxError.
func ParseData(text string) (string, error) {
	if !utf8.ValidString(text) {
		return "", errors.New("it is not UTF-8")
	}
	err := json.Unmarshal([]byte(text), new(json.RawMessage))
	if err == nil {
		return text, nil
	}
	if strings.IndexAny(strings.TrimSpace(text), `{["`) == 0 {
		return "", fmt.Errorf("it begins like JSON, but is none (%w)", err)
	}
	var quoted strings.Builder
	encoder := json.NewEncoder(&quoted)
	encoder.SetEscapeHTML(false) // histories show the data as it is stored
	err = encoder.Encode(text)
	return strings.TrimSuffix(quoted.String(), "\n"), err
}

// ParseAge returns the time that lies a duration before now, such as "90m" or "7d", or the time that text names.
// A time without a zone is in that of now.
func ParseAge(text string, now time.Time) (time.Time, error) { return parseTime(text, now, -1) }

// ParseDelay is like ParseAge, but a duration leads into the future.
func ParseDelay(text string, now time.Time) (time.Time, error) { return parseTime(text, now, 1) }

// ParseDuration is schedule.ParseDuration.
func ParseDuration(text string) (time.Duration, error) { return schedule.ParseDuration(text) }

func parseTime(text string, now time.Time, direction int64) (time.Time, error) {
	if d, err := ParseDuration(text); err == nil && d >= 0 {
		return now.Add(time.Duration(direction) * d), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", time.DateOnly} {
		// The zero time would select every instance.
		if t, err := time.ParseInLocation(layout, text, now.Location()); err == nil && t.Year() > 1 {
			return t, nil
		}
	}
	return time.Time{}, errors.New("use a duration that is not negative, such as 90m or 7d, or a time such as 2026-01-02T15:04:05Z")
}
