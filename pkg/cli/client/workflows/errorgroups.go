package workflows

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"
	"unicode"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

const (
	// maxGrouped is how many of the newest instances are read for their errors.
	maxGrouped = 1000
	// maxErrorGroups is how many of the largest groups are returned.
	maxErrorGroups = 10
)

// ErrorGroup stands for the instances of a workflow whose errors differ only in IDs and numbers.
type ErrorGroup struct {
	// ID selects the group in Change.Error.
	ID    string
	Count int
	// Newest is an example.
	Newest workflowapi.Instance
}

// ErrorGroups has the largest groups of some instances, the largest first.
type ErrorGroups struct {
	Groups []ErrorGroup
	// More is the number of groups that were left out, and Unread that of the older instances which were not examined.
	More, Unread int
}

// StalledByError groups the instances of a query that an uncaught error has stalled.
func (a *App) StalledByError(ctx context.Context, q workflowapi.Query) (ErrorGroups, error) {
	if len(q.Statuses) > 0 && !slices.Contains(q.Statuses, "STALLED") {
		return ErrorGroups{}, nil
	}
	return a.byError(ctx, q, "STALLED")
}

// ByError groups the failed instances that have no rerun, if a query asks for only that status. Otherwise it is
// StalledByError, because most apps have some failed instances, which each list would then read.
func (a *App) ByError(ctx context.Context, q workflowapi.Query) (ErrorGroups, error) {
	if slices.Equal(q.Statuses, []string{"FAILED"}) {
		return a.byError(ctx, q, "FAILED")
	}
	return a.StalledByError(ctx, q)
}

func (a *App) byError(ctx context.Context, q workflowapi.Query, status string) (ErrorGroups, error) {
	q.Statuses, q.Limit, q.Token = []string{status}, maxGrouped, ""
	page, err := a.Page(ctx, q)
	var groups []ErrorGroup
	positions := make(map[string]int)
	for _, i := range WithoutReruns(page.Instances) {
		if status == "STALLED" && i.StallReason != workflowapi.StallFailure {
			continue
		}
		id := errorGroupOf(i)
		if _, seen := positions[id]; !seen {
			positions[id] = len(groups)
			groups = append(groups, ErrorGroup{ID: id, Newest: i})
		}
		groups[positions[id]].Count++
	}
	slices.SortStableFunc(groups, func(a, b ErrorGroup) int { return b.Count - a.Count })
	kept := min(len(groups), maxErrorGroups)
	return ErrorGroups{Groups: groups[:kept], More: len(groups) - kept, Unread: max(page.Total-len(page.Instances), 0)}, err
}

func errorOf(i workflowapi.Instance) string { return cmp.Or(i.Failure, i.Stall) }

// errorGroupOf returns the ID of an instance's group. It ignores the instance's ID and the words with a digit, except
// HTTP's error statuses: "order 17: 503" is in the group of "order 18: 503", and not in that of "order 19: 402".
func errorGroupOf(i workflowapi.Instance) string {
	split := func(text string) []string {
		return strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '-' && r != '_' })
	}
	id := split(i.ID)
	words := slices.DeleteFunc(split(errorOf(i)), func(word string) bool {
		isStatus := len(word) == 3 && word >= "400" && word <= "599"
		return slices.Contains(id, word) || strings.ContainsFunc(word, unicode.IsDigit) && !isStatus
	})
	sum := sha256.Sum256([]byte(i.Name + "\x00" + i.StallErrorType + "\x00" + strings.Join(words, " ")))
	return hex.EncodeToString(sum[:6])
}

// hasError reports whether an instance's error contains a text, or is in the group with that ID.
func hasError(i workflowapi.Instance, text string) bool {
	return strings.Contains(errorOf(i), text) || errorGroupOf(i) == text
}
