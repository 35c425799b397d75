package digest

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
)

// parseWarning returns the fields of a warning or an error in the sidecar's log, which is text or JSON. It returns nil
// for any other line.
func parseWarning(line string) map[string]string {
	if !strings.Contains(line, "warning") && !strings.Contains(line, "error") {
		return nil
	}
	parse := parseText
	if strings.HasPrefix(line, "{") {
		parse = parseJSON
	}
	if fields := parse(line); fields["level"] == "warning" || fields["level"] == "error" {
		return fields
	}
	return nil
}

func parseJSON(line string) map[string]string {
	var values map[string]any
	if json.Unmarshal([]byte(line), &values) != nil {
		return nil
	}
	fields := make(map[string]string)
	for key, value := range values {
		fields[key] = fmt.Sprint(value)
	}
	return fields
}

func parseText(line string) map[string]string {
	fields := make(map[string]string)
	for line != "" {
		key, rest, found := strings.Cut(line, "=")
		if !found {
			return nil
		}
		if quoted, err := strconv.QuotedPrefix(rest); err == nil {
			fields[key], _ = strconv.Unquote(quoted) // QuotedPrefix has checked it
			line = strings.TrimPrefix(rest[len(quoted):], " ")
		} else {
			fields[key], line, _ = strings.Cut(rest, " ")
		}
	}
	return fields
}
