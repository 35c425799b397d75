package digest

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/client/source"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/attention"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/text/printable"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// longestText limits the first line of a problem, in characters. An error can quote a whole page of HTML.
const longestText = 1000

// problem is one occurrence of something that is wrong.
type problem struct {
	app string
	// text is the first line, and details are the others.
	text    string
	details []string
	// A problem repeats another if its app, group and variant are the same.
	group, variant string
	// cause is the error without the words around it. A problem is not shown if its cause has the text that an earlier
	// one explains.
	cause, explains string
	// isHint says that the app may be healthy, so repeats do not count.
	isHint bool
	// isSymptom says that the failure has begun some time ago.
	isSymptom bool
	// isOfFile says that the mistake is in a file, which several apps may load.
	isOfFile bool
}

func (p problem) lines() printable.Lines {
	lines := []string{printable.Line(p.app + ": " + p.text)}
	for _, detail := range p.details {
		lines = append(lines, printable.Line(detail))
	}
	return printable.Lines(strings.Join(lines, "\n    "))
}

var (
	// numbered matches what differs between repeats: IDs, counts, ports and durations.
	numbered = regexp.MustCompile(`[\w.-]*\d[\w.-]*`)
	// status matches the numbers that do tell errors apart.
	status = regexp.MustCompile(`^[45]\d\d$`)
	// fileLine matches the place of a mistake in a resource.
	fileLine = regexp.MustCompile(`(?i)\.ya?ml:\d`)
)

func withoutNumbers(text string) string {
	return numbered.ReplaceAllStringFunc(text, status.FindString)
}

func oneLine(text string) string {
	return strings.Join(strings.Fields(secrettext.Mask(fmt.Sprintf("%.*s", longestText, text))), " ")
}

// joined joins the texts that are not empty.
func joined(texts ...string) string {
	return strings.Join(slices.DeleteFunc(texts, func(text string) bool { return text == "" }), ": ")
}

func ofLog(app string, fields map[string]string) problem {
	message := oneLine(fields["msg"])
	if mistake, ok := strings.CutSuffix(message, "; the document is ignored"); ok {
		message = "a resource is ignored: " + mistake
	}
	cause := secrettext.MaskOutput(oneLine(cmp.Or(fields["error"], fields["reason"]))) // as in a notice, which it may repeat
	cause = joined(cause, oneLine(fields["response"]))                                 // as in a symptom
	// What follows the first colon is a cause too.
	title, _, _ := strings.Cut(message, ": ")
	p := problem{
		app: app, text: joined(message+attributes(fields), cause), cause: cmp.Or(cause, message), isOfFile: fileLine.MatchString(message),
		group: joined(withoutNumbers(title), fields["component"], fields["code"]), variant: joined(fields["topic"], withoutNumbers(message+cause)),
	}
	if p.isOfFile {
		p.group, _, _ = strings.Cut(message, "; ") // The number of the line counts, but not the pause before a next attempt.
	}
	return p
}

// attributes returns the fields that say what a line of the log is about, in parentheses, or "".
func attributes(fields map[string]string) string {
	host, _ := os.Hostname() // the field instance has it, unless the line is about a workflow
	var all []string
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		isCommon := slices.Contains([]string{"time", "level", "msg", "app_id", "scope", "type", "ver", "error", "reason", "response"}, key)
		if !isCommon && fields[key] != "" && (key != "instance" || fields[key] != host) {
			all = append(all, key+" "+fields[key])
		}
	}
	if len(all) == 0 {
		return ""
	}
	return " (" + oneLine(strings.Join(all, ", ")) + ")"
}

func ofNotice(app string, n symptom.Notice) problem {
	p := problem{
		app: app, group: n.Title, variant: cmp.Or(n.Variant, withoutNumbers(n.Cause)),
		explains: cmp.Or(n.Explains, n.Cause), isHint: n.Kind == symptom.NoticeHint,
	}
	if n.At != "" {
		p.details = append(p.details, "at "+n.At)
	}
	if n.Remedy != "" {
		p.details = append(p.details, n.Remedy)
	}
	if n.Instance == "" { // A workflow's failure is news even if that of its activity was shown.
		p.cause = n.Cause
	} else {
		n.Title += " (instance " + n.Instance + ")"
		p.details = append(p.details, explainCommand(app, n.Instance))
	}
	p.text = joined(n.Title, n.ErrorType, n.Cause)
	return p
}

func ofSymptom(app string, s symptom.Symptom) problem {
	item := attention.OfSymptom(app, s)
	if s.Attempts > 0 {
		item.Title += fmt.Sprintf(" (attempt %d)", s.Attempts)
	}
	p := problem{
		app: app, text: joined(strings.TrimPrefix(item.Title, app+": "), s.Error), cause: s.Error, isSymptom: true,
		group: string(s.Kind), variant: joined(s.Name, s.Topic, s.Reason),
	}
	if s.Kind == symptom.Saturated { // only its item has the remedy
		p.text = item.Title + ". " + item.Text
	}
	if s.Instance != "" {
		p.details = []string{explainCommand(app, s.Instance)}
	}
	return p
}

func explainCommand(app, instance string) string {
	return "see: " + source.CommandFor(source.Source{Namespace: "default"}, source.CommandArguments("workflow explain", []string{instance}, "--app-id", app)...)
}
