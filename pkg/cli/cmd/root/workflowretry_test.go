package root

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

func TestRetryAndRerunSelectOnlyWhatTheyCanContinue(t *testing.T) {
	h := &workflowHost{refusals: map[string]string{"busy": workflowapi.CodeConflict}, instances: []workflowapi.Instance{
		{ID: "down", Status: "STALLED", StallReason: workflowapi.StallFailure, Stall: "the bank is down", Parent: "busy"},
		{ID: "bug", Status: "STALLED", StallReason: workflowapi.StallFailure, Stall: "a bug"},
		{ID: "changed", Status: "STALLED", StallReason: "code_mismatch"},
		{ID: "pausing", Status: "RUNNING"},
		{ID: "busy", Status: "RUNNING"},
		{ID: "failed", Status: "FAILED", Failure: "the bank is down"},
		{ID: "child", Status: "FAILED", Parent: "failed"},
		{ID: "done", Status: "COMPLETED"},
	}}
	p := withWorkflows(t, h)
	run := func(line string) (string, int) {
		out, errOut, code := p.run(strings.Fields("workflow -k " + line)...)
		return out + errOut, code
	}
	for line, want := range map[string][]string{
		"retry --all":                             {"POST /down/retry {}\n", "POST /bug/retry {}\n", "POST /failed/retry {}\n"},
		"retry --give-up --filter-error bank":     {`POST /down/retry {"giveUp":true}` + "\n"},
		"retry --filter-error bank":               {"POST /down/retry {}\n", "POST /failed/retry {}\n"},
		"retry --all --dry-run":                   nil,
		"retry --filter-status RUNNING":           {"POST /pausing/retry {}\n"},
		"retry child --force":                     {`POST /child/retry {"force":true,"alone":true}` + "\n"},
		"retry --filter-error bank --force":       {`POST /down/retry {"force":true}` + "\n", `POST /failed/retry {"force":true}` + "\n"},
		"retry pausing --start charge":            {`POST /pausing/retry {"start":"charge"}` + "\n"},
		"retry failed":                            {"POST /failed/retry {}\n"},
		"retry bug --give-up":                     {`POST /bug/retry {"giveUp":true}` + "\n"},
		"rerun --from-failure --all":              {"POST /failed/rerun-from-failure {}\n"},
		"rerun --from-failure --filter-error bug": nil,
		"rerun --from-failure failed --force":     {`POST /failed/rerun-from-failure {"force":true}` + "\n"},
	} {
		text, code := run(line)
		assert.Zero(t, code, "%s: %s", line, text)
		assert.ElementsMatch(t, want, h.taken(), line)
	}
	for line, want := range map[string]string{
		"retry -s RUNNING --start charge":                    "--start needs the IDs",
		"retry busy":                                         "refused",
		"retry --give-up -s RUNNING":                         "use the status STALLED",
		"rerun --from-failure --force -s COMPLETED":          "use the status FAILED",
		"rerun --from-failure failed --event-id 1":           "remove --event-id or --from-failure",
		"rerun --from-failure failed --input 1":              "remove --input",
		"rerun failed --force":                               "--force needs --from-failure",
		"rerun --from-failure failed --new-instance-id mine": "remove --new-instance-id",
	} {
		text, code := run(line)
		assert.NotZero(t, code, line)
		assert.Contains(t, text, want, line)
		assert.Empty(t, h.taken(), line)
	}
}

func TestARetrySaysThatItHoldsAnActivity(t *testing.T) {
	for _, held := range [][]string{nil, {"charge"}} {
		p := withWorkflows(t, &workflowHost{held: held, instances: []workflowapi.Instance{{ID: "late", Status: "FAILED"}}})
		out, errOut, code := p.run("workflow", "-k", "retry", "late")
		assert.Zero(t, code, errOut)
		assert.Equal(t, held != nil, strings.Contains(out+errOut, "is held until"))
	}
}

func TestABulkRetrySkipsTheFailedInstancesThatCannotGoOn(t *testing.T) {
	h := &workflowHost{
		instances: []workflowapi.Instance{
			{ID: "child", Status: "FAILED", Parent: "parent"}, {ID: "parent", Status: "FAILED"}, {ID: "refunded", Status: "FAILED"},
			{ID: "old", Status: "FAILED", RerunAs: "new"}, {ID: "old-child", Status: "FAILED", Parent: "old"},
			{ID: "grandchild", Status: "FAILED", Parent: "child"}, {ID: "stray", Status: "FAILED", Parent: "refunded"},
		},
		refusals: map[string]string{"refunded": workflowapi.CodeRetryRefused},
		waits:    map[string]workflowapi.Explanation{"refunded": {RetryRefused: workflowapi.RefusedCompensated, Remedy: "it has begun a refund"}},
	}
	p := withWorkflows(t, h)
	_, errOut, _ := p.run("workflow", "-k", "retry", "--all", "--dry-run")
	assert.Contains(t, errOut, "refunded would be refused: it has begun a refund")
	assert.Equal(t, 1, strings.Count(errOut, "would be refused"))
	assert.Empty(t, h.taken())

	out, errOut, code := p.run("workflow", "-k", "retry", "--all")
	assert.Zero(t, code, errOut)
	assert.Regexp(t, "Skipped workflow 'refunded': .*refused", out)
	assert.Equal(t, []string{"POST /parent/retry {}\n", "POST /stray/retry {}\n"}, h.taken())
	assert.Contains(t, out, "Skipped workflow 'grandchild': its parent was retried")

	_, _, code = p.run("workflow", "-k", "retry", "refunded")
	assert.NotZero(t, code)
}

func TestAChangeWithoutAnEffectReportsNoSuccess(t *testing.T) {
	h := &workflowHost{waits: make(map[string]workflowapi.Explanation)}
	for _, c := range []struct{ id, status, stall, wait string }{
		{"running", "RUNNING", "", "event"}, {"suspended", "SUSPENDED", "", "suspended"}, {"resuming", "SUSPENDED", "", "worker"},
		{"stalled", "STALLED", workflowapi.StallFailure, "stalled"}, {"both", "STALLED", workflowapi.StallFailure, "suspended"},
		{"changed", "STALLED", "code_mismatch", "stalled"}, {"migrated", "STALLED", "patch_mismatch", "recovery"}, {"failed", "FAILED", "", ""},
	} {
		i := workflowapi.Instance{ID: c.id, Name: c.id, Status: c.status}
		h.instances = append(h.instances, i)
		i.StallReason = c.stall
		h.waits[c.id] = workflowapi.Explanation{Instance: i, Waits: []workflowapi.Wait{{Kind: c.wait}}}
	}
	p := withWorkflows(t, h)
	for line, want := range map[string]string{
		"resume running":     "Skipped.*RUNNING\n$",
		"resume suspended":   "successfully\n$",
		"resume stalled":     "Skipped.*STALLED\n.*workflow retry",
		"resume both":        "successfully\n.*workflow retry",
		"resume failed":      "Skipped.*FAILED\n.*workflow retry",
		"suspend suspended":  "Skipped",
		"suspend both":       "Skipped",
		"suspend resuming":   "successfully",
		"suspend stalled":    "successfully",
		"recover stalled":    "Skipped.*\n.*workflow retry",
		"recover -w stalled": "Skipped.*\n.*workflow retry",
		"recover changed":    "Skipped.*\n.*workflow explain",
		"recover migrated":   "successfully",
	} {
		out, errOut, code := p.run(strings.Fields("workflow -k " + line)...)
		assert.Zero(t, code, "scripts rely on the exit code of %s", line)
		assert.Regexp(t, want, out+errOut, line)
	}
}

func TestABulkRetryFailsOnATemporaryConflict(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{{ID: "a", Status: "FAILED"}}, refusals: map[string]string{"a": workflowapi.CodeConflict}}
	out, _, code := withWorkflows(t, h).run("workflow", "-k", "retry", "--all")
	assert.NotZero(t, code)
	assert.NotContains(t, out, "Skipped")
}

func TestTerminateGivesUpAFailedInstanceOnlyOnRequest(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{{ID: "a", Status: "FAILED"}}}
	p := withWorkflows(t, h)
	for selector, want := range map[string]int{"a": 1, "--filter-status=FAILED": 1, "--all": 0} {
		out, errOut, code := p.run("workflow", "-k", "terminate", selector)
		assert.Zero(t, code, errOut)
		assert.Len(t, h.taken(), want, selector)
		assert.Equal(t, want, strings.Count(out+errOut, "cannot be retried"), selector)
	}
}

func TestAnErrorFilterWithoutAMatchIsExplained(t *testing.T) {
	h := &workflowHost{instances: []workflowapi.Instance{{ID: "a", Status: "FAILED", Failure: "the bank is down"}}}
	_, errOut, _ := withWorkflows(t, h).run("workflow", "-k", "retry", "--filter-error", "Bank")
	assert.Contains(t, errOut, "--filter-error is case-sensitive")
}
