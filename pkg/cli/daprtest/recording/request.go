package recording

import (
	"crypto/sha256"
	"fmt"
	"mime"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/pmezard/go-difflib/difflib"

	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

const (
	// A difference compares maxCompared lines, and shows maxShown of them with maxWidth bytes each.
	maxCompared, maxShown, maxWidth = 1000, 20, 160
)

// normal is canonical without the credentials and generated ids that have a name.
func normal(q testapi.Question) testapi.Question {
	q = canonical(q)
	eachText(&q, func(_ string, text *string) { *text = secrettext.ReplaceFields(*text, wildcard, differsBetweenRuns) })
	return q
}

// canonical returns a copy of a request without the headers, orders, boundaries and ids of tool calls that differ between runs.
func canonical(q testapi.Question) testapi.Question {
	if _, params, err := mime.ParseMediaType(q.Header.Get("Content-Type")); err == nil && params["boundary"] != "" {
		q.Body = strings.ReplaceAll(q.Body, "--"+params["boundary"], "--boundary")
	}
	q.Header = nil
	q.Body = secrettext.CanonicalJSON(q.Body, "  ")
	q.ResponseFormat = testapi.JSON(secrettext.CanonicalJSON(string(q.ResponseFormat), ""))
	parameters := strings.Split(q.Query, "&")
	slices.SortStableFunc(parameters, func(a, b string) int {
		a, _, _ = strings.Cut(a, "=")
		b, _, _ = strings.Cut(b, "=")
		return strings.Compare(a, b)
	})
	q.Query = strings.Join(parameters, "&")

	ids := map[string]string{"": ""}
	renumber := func(id *string) {
		if _, known := ids[*id]; !known {
			ids[*id] = "call_" + strconv.Itoa(len(ids))
		}
		*id = ids[*id]
	}
	q.Messages, q.Tools = slices.Clone(q.Messages), slices.Clone(q.Tools)
	for i := range q.Messages {
		m := &q.Messages[i]
		m.ToolCalls = slices.Clone(m.ToolCalls)
		for j := range m.ToolCalls {
			call := &m.ToolCalls[j]
			call.Arguments = testapi.JSON(secrettext.CanonicalJSON(string(call.Arguments), ""))
			renumber(&call.ID)
		}
		renumber(&m.ToolCallID)
	}
	slices.SortStableFunc(q.Tools, func(a, b testapi.Tool) int { return strings.Compare(a.Name, b.Name) })
	return q
}

// eachText calls visit for each text of a request, which it may change.
func eachText(q *testapi.Question, visit func(label string, text *string)) {
	visit("verb", &q.Verb)
	visit("method", &q.Method)
	visit("query", &q.Query)
	visit("tool", &q.Tool)
	visit("body", &q.Body)
	for i := range q.Messages {
		m := &q.Messages[i]
		visit("role", &m.Role)
		visit("content", &m.Content)
		for j := range m.ToolCalls {
			visit("toolCall", &m.ToolCalls[j].Name)
			visit("arguments", (*string)(&m.ToolCalls[j].Arguments))
		}
		visit("toolCallId", &m.ToolCallID)
		visit("name", &m.Name)
	}
	for i := range q.Tools {
		visit("tools", &q.Tools[i].Name)
		visit("description", &q.Tools[i].Description)
		visit("parameters", (*string)(&q.Tools[i].Parameters))
	}
	visit("toolChoice", &q.ToolChoice)
	visit("responseFormat", (*string)(&q.ResponseFormat))
	visit("reasoningEffort", &q.ReasoningEffort)
}

// linesOf returns what is compared of a normal request.
func linesOf(q testapi.Question) (lines []string) {
	eachText(&q, func(label string, text *string) {
		for line := range strings.Lines(*text) {
			lines = append(lines, label+": "+strings.TrimSuffix(line, "\n"))
		}
	})
	if q.ListTools {
		lines = append(lines, "listTools: true")
	}
	if q.Temperature != 0 {
		lines = append(lines, fmt.Sprint("temperature: ", q.Temperature))
	}
	return lines
}

// matchesLine reports whether a line is the recorded one, in which each wildcard stands for any text. It does not
// stand for further segments of a method, or further parameters, because those make another request.
func matchesLine(recorded, line string) bool {
	adds := func(separator string) bool {
		return strings.Count(line, separator) > strings.Count(recorded, separator)
	}
	if strings.HasPrefix(recorded, "method: ") && adds("/") || strings.Contains(recorded, "="+wildcard) && adds("&") {
		return false
	}
	start, rest, open := strings.Cut(recorded, wildcard)
	line, found := strings.CutPrefix(line, start)
	if !open || !found {
		return found && line == ""
	}
	for {
		var part string
		if part, rest, open = strings.Cut(rest, wildcard); !open {
			return strings.HasSuffix(line, part)
		}
		if _, line, found = strings.Cut(line, part); !found {
			return false
		}
	}
}

// nearest returns the entry that has the most in common with the lines of a request, or nil.
func nearest(all []*entry, lines []string) (best *entry) {
	asked := make(map[string]bool)
	for _, line := range lines {
		asked[line] = true
	}
	text := strings.Join(lines, "\n")
	var bestScore []int
	for _, e := range all {
		// Each shared line counts for the entry, and each other line against it. The common beginning decides a tie.
		score := []int{0, commonPrefix(text, strings.Join(e.lines, "\n"))}
		for _, line := range e.lines {
			if score[0]--; asked[line] {
				score[0] += 2
			}
		}
		if e.Request.ListTools { // it is short, but near to no call
			score[0] = -len(text) - maxCompared
		}
		if best == nil || slices.Compare(score, bestScore) > 0 {
			best, bestScore = e, score
		}
	}
	return best
}

func commonPrefix(a, b string) (n int) {
	for n < len(a) && n < len(b) && a[n] == b[n] {
		n++
	}
	return n
}

// difference returns the lines in which a request differs from a recorded one. The recorded ones have a "-".
func difference(recorded, asked []string) (shown []string) {
	for len(recorded) > 0 && len(asked) > 0 && matchesLine(recorded[0], asked[0]) {
		recorded, asked = recorded[1:], asked[1:]
	}
	recorded, asked = recorded[:min(len(recorded), maxCompared)], slices.Clone(asked[:min(len(asked), maxCompared)])
	for _, pattern := range recorded {
		if !strings.Contains(pattern, wildcard) {
			continue
		}
		if i := slices.IndexFunc(asked, func(line string) bool { return line != pattern && matchesLine(pattern, line) }); i >= 0 {
			asked[i] = pattern
		}
	}
	for _, op := range difflib.NewMatcher(recorded, asked).GetOpCodes() {
		if op.Tag == 'e' {
			continue
		}
		before, after := recorded[op.I1:op.I2], asked[op.J1:op.J2]
		shown = slices.Concat(shown, excerpts("- ", before, after), excerpts("+ ", after, before))
	}
	if len(shown) > maxShown {
		shown = append(shown[:maxShown], "…")
	}
	return shown
}

// excerpts returns the first lines of one side of a change. It cuts a long line around its difference from the other side.
func excerpts(sign string, lines, others []string) (shown []string) {
	for i, line := range lines {
		label, text, _ := strings.Cut(line, ": ")
		from := 0
		if len(text) > maxWidth && i < len(others) {
			from = max(0, commonPrefix(line, others[i])-len(label)-maxWidth/2)
		}
		switch to := min(len(text), from+maxWidth); {
		case i == maxShown/2:
			return append(shown, sign+"…")
		case !utf8.ValidString(text):
			text = fmt.Sprintf("%d bytes with the SHA-256 %.8x…", len(text), sha256.Sum256([]byte(text)))
		default:
			text = strings.Repeat("…", min(from, 1)) + strings.ToValidUTF8(text[from:to], "") + strings.Repeat("…", min(len(text)-to, 1))
		}
		shown = append(shown, sign+label+": "+text)
	}
	return shown
}
