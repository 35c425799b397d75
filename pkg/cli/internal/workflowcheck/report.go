package workflowcheck

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/internal/replay"
	"github.com/hyperdapr/dapr/pkg/printable"
)

// The causes that a check finds in addition to those of package replay.
const (
	hang       replay.Cause = "hang"
	crash      replay.Cause = "crash"
	unreadable replay.Cause = "unreadable"
)

// The text of a Report shows at most this many findings, and this many ids of each.
const (
	shownFindings = 20
	shownIDs      = 5
)

// Report is the result of a check. The JSON names are a contract with the tools that read them.
type Report struct {
	AppID string `json:"appID"`
	// SDK is go, javascript, python, java or dotnet, or empty if it is not known.
	SDK string `json:"sdk,omitempty"`
	// Checked counts the instances, and Failed those that have a finding.
	Checked  int       `json:"checked"`
	Failed   int       `json:"failed"`
	Findings []Finding `json:"findings"`
}

// Finding is the instances that would break for one reason. Open is set if one of them waits for the step.
type Finding struct {
	replay.Mismatch
	Message   string   `json:"message"`
	Fix       string   `json:"fix"`
	Instances []string `json:"instanceIDs"`
	// Output is the end of the command's output, after it has hung or crashed on the first of the instances.
	Output []string `json:"output,omitempty"`
}

// newReport groups the outcomes by cause, the largest group first.
func newReport(s Source, outcomes []outcome, sdk string) Report {
	r, groups := Report{AppID: s.AppID, SDK: sdk, Findings: []Finding{}}, make(map[replay.Mismatch]int)
	for n, o := range outcomes {
		if !o.purged {
			r.Checked++
		}
		if o.mismatch.Cause == "" {
			continue
		}
		key := o.mismatch
		key.Open = false
		if _, known := groups[key]; !known {
			groups[key] = len(r.Findings)
			r.Findings = append(r.Findings, Finding{Mismatch: key, Output: o.output})
		}
		f := &r.Findings[groups[key]]
		f.Instances, f.Open = append(f.Instances, s.Instances[n].ID), f.Open || o.mismatch.Open
		r.Failed++
	}
	for n := range r.Findings {
		f := &r.Findings[n]
		f.Message, f.Fix = explain(f.Mismatch, sdk)
	}
	slices.SortStableFunc(r.Findings, func(a, b Finding) int { return cmp.Compare(len(b.Instances), len(a.Instances)) })
	return r
}

// sdkOf tells the SDK from the gRPC library in a user agent.
func sdkOf(userAgent string) string {
	for library, sdk := range map[string]string{
		"grpc-go": "go", "grpc-node": "javascript", "grpc-python": "python", "grpc-java": "java", "grpc-dotnet": "dotnet",
	} {
		if strings.Contains(userAgent, library) {
			return sdk
		}
	}
	return ""
}

func explain(m replay.Mismatch, sdk string) (message, fix string) {
	message = m.String()
	switch m.Cause {
	case hang:
		return fmt.Sprintf("the worker %s on %s", m.Detail, m.Workflow), "Look for a loop or a blocking call in the workflow. If it is only slow, raise --turn-timeout."
	case crash:
		return fmt.Sprintf("the worker %s on %s", m.Detail, m.Workflow), "Look for the cause in the command's output."
	case unreadable:
		return fmt.Sprintf("the sidecar cannot read the history of %s (%s)", m.Workflow, m.Detail), `"dapr workflow history ID" shows why. Repeat the check, or purge a damaged instance.`
	case replay.WorkflowMissing, replay.VersionMissing:
		return message, "Keep it registered until these instances have ended."
	case replay.PatchChanged:
		return message, "Keep each patch, with its name and in its order, until these instances have ended."
	case replay.Throws:
		return message, "Let the code accept the inputs and results that these instances have recorded."
	case replay.StepChanged:
	}
	switch sdk {
	case "go":
		fix = `Put the change behind if ctx.IsPatched("NAME"), or add a version with AddVersionedWorkflow.`
	case "python":
		fix = `Put the change behind if ctx.is_patched("NAME"), or add a version with @runtime.versioned_workflow.`
	case "java":
		fix = `Put the change behind if (ctx.isPatched("NAME")), or register it as a new version of the workflow.`
	case "dotnet":
		fix = `Put the change behind if (context.IsPatched("NAME")), or add a new version of the workflow.`
	case "javascript":
		fix = "The JavaScript SDK has no patches: keep the old workflow, and register the new code under another name."
	default:
		fix = "Put the change behind a patch, or register it as a new version of the workflow."
	}
	if m.Open && m.Was.Kind == replay.Activity {
		fix += fmt.Sprintf(" The activity %s is still open, so keep it registered.", m.Was.Name)
	}
	return message, fix
}

// Write prints the findings for people.
func (r Report) Write(w io.Writer) error {
	var text strings.Builder
	line := func(format string, args ...any) { text.WriteString(printable.Sprintf(format, args...) + "\n") }
	for _, f := range r.Findings[:min(len(r.Findings), shownFindings)] {
		verdict, ids := "would break", strings.Join(f.Instances[:min(len(f.Instances), shownIDs)], ", ")
		if f.Cause == unreadable {
			verdict = "cannot be checked"
		}
		if more := len(f.Instances) - shownIDs; more > 0 {
			ids += fmt.Sprintf(" and %d more", more)
		}
		line("%d of %d %s: %s", len(f.Instances), r.Checked, verdict, f.Message)
		line("  Instances: %s", ids)
		line("  Fix: %s", f.Fix)
		for _, output := range f.Output {
			line("  | %s", output)
		}
	}
	if more := len(r.Findings) - shownFindings; more > 0 {
		line("There are %d more causes: --output json lists all.", more)
	}
	_, err := io.WriteString(w, text.String())
	return err
}
