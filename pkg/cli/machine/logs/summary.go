package logs

import "regexp"

// summary finds the message in a line of the sidecar's log, which is text or JSON.
var summary = regexp.MustCompile(`(?: msg=|"msg":)"ready with (components: (?:[^"\\]|\\.)*)"`)

// Summary returns the components and subscriptions of the app if the line of the sidecar's
// log lists them, and otherwise "". Control characters stay escaped as in the log.
func Summary(line string) string {
	if found := summary.FindStringSubmatch(line); found != nil {
		return found[1]
	}
	return ""
}
