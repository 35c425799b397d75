package resource

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Operations on a workflow that a WorkflowAccessPolicy can allow.
const (
	WorkflowSchedule  = "schedule"
	WorkflowTerminate = "terminate"
	WorkflowRaise     = "raise"
	WorkflowPause     = "pause"
	WorkflowResume    = "resume"
	WorkflowPurge     = "purge"
	WorkflowGet       = "get"
	WorkflowRerun     = "rerun"
)

var workflowOperations = []string{
	WorkflowSchedule, WorkflowTerminate, WorkflowRaise, WorkflowPause, WorkflowResume, WorkflowPurge, WorkflowGet, WorkflowRerun,
}

// Types of the events that a WorkflowAccessPolicy can require.
const (
	EventActivityStarted   = "activity.started"
	EventActivityCompleted = "activity.completed"
	EventWorkflowStarted   = "workflow.started"
	EventWorkflowCompleted = "workflow.completed"
	EventRaised            = "event.raised"
)

var requiredEventTypes = []string{EventActivityStarted, EventActivityCompleted, EventWorkflowStarted, EventWorkflowCompleted, EventRaised}

// maxRequires limits the events that one grant requires.
const maxRequires = 20

// WorkflowAccessPolicy says which other apps may use the workflows and activities of the apps in its scopes.
type WorkflowAccessPolicy struct {
	Header
	// Spec is the spec as the document has it.
	Spec map[string]any `json:"spec"`
	// Access is the same spec, without the rules that have mistakes. Those are among the Warnings.
	Access WorkflowAccessPolicySpec `json:"-"`
}

// WorkflowAccessPolicySpec is the spec of a WorkflowAccessPolicy.
type WorkflowAccessPolicySpec struct {
	// Rules are what other apps may do. An app with a policy denies them everything else.
	Rules []WorkflowAccessRule `json:"rules,omitempty"`
}

// WorkflowAccessRule allows some apps to use some workflows and activities.
type WorkflowAccessRule struct {
	// Callers are the apps that the rule is for.
	Callers []WorkflowCaller `json:"callers"`
	// Workflows are the workflows that the callers may use.
	Workflows []WorkflowGrant `json:"workflows,omitempty"`
	// Activities are the activities that the callers may call.
	Activities []ActivityGrant `json:"activities,omitempty"`
}

// WorkflowCaller is an app in a WorkflowAccessRule.
type WorkflowCaller struct {
	// AppID is the ID of an app in the same namespace.
	AppID string `json:"appID"`
}

// WorkflowGrant allows operations on workflows.
type WorkflowGrant struct {
	// Name is the name of a workflow, or a pattern such as "order-*".
	Name string `json:"name"`
	// Operations are the allowed operations, out of schedule, terminate, raise, pause, resume, purge, get and
	// rerun.
	Operations []string `json:"operations"`
	// Action can only be allow, and is not needed.
	Action string `json:"action,omitempty"`
	// Requires are events that the caller's signed, propagated history must have, in this order. With this
	// field, schedule must be the only operation.
	Requires []RequiredEvent `json:"requires,omitempty"`
}

// ActivityGrant allows calls of activities.
type ActivityGrant struct {
	// Name is the name of an activity, or a pattern such as "refund-*".
	Name string `json:"name"`
	// Requires are events that the caller's signed, propagated history must have, in this order.
	Requires *[]RequiredEvent `json:"requires,omitempty"` // a pointer keeps the type comparable
}

// RequiredEvent is an event in a propagated history.
type RequiredEvent struct {
	// AppID is the app whose workflow has recorded the event.
	AppID string `json:"appID"`
	// EventType is one of activity.started, activity.completed, workflow.started, workflow.completed or
	// event.raised.
	EventType string `json:"eventType"`
	// Name is the name of the activity, the child workflow or the raised event. It is not a pattern.
	Name string `json:"name"`
}

func (p *WorkflowAccessPolicy) validate(d *decoder) {
	p.validateScopes(d)
	d.require("spec", p.Spec != nil)
	if p.Spec == nil {
		return
	}
	earlier := len(d.errs)
	d.typedSpec(&p.Access)
	for i, rule := range p.Access.Rules {
		rule.validate(d, ruleField(i))
	}
	// Rules only allow, so a policy is safe to use without some of them.
	mistakes, _ := separate(d.errs[earlier:])
	// A mistake beside the rules may be misplaced scopes, without which the rules would open other apps too.
	allChecked := len(d.errs) <= maxMistakes
	onlyInRules := !slices.ContainsFunc(mistakes, func(e *Error) bool { return !strings.HasPrefix(e.Field, "spec.rules[") })
	var sound []WorkflowAccessRule
	for i, rule := range p.Access.Rules {
		inRule := func(e *Error) bool { return strings.HasPrefix(e.Field, ruleField(i)) }
		if allChecked && onlyInRules && !slices.ContainsFunc(mistakes, inRule) {
			sound = append(sound, rule)
		}
	}
	p.Access.Rules = sound
	for _, e := range mistakes {
		e.Harmless = true
		switch {
		case strings.HasSuffix(e.Message, allowsNothing):
		case strings.HasPrefix(e.Field, "spec.rules["):
			e.Message += " (so the rule allows nothing)"
		case len(sound) == 0:
			e.Message += " (so the policy allows nothing)"
		}
	}
}

// validateScopes refuses scopes that no app can match, because the policy would protect nothing.
func (p *WorkflowAccessPolicy) validateScopes(d *decoder) {
	for i, scope := range p.Scopes {
		if scope == "" || strings.ContainsAny(scope, " \t\u00a0,;*") {
			d.problem(fmt.Sprintf("scopes[%d]", i), "%q is not the ID of one app; list each ID on its own, or remove scopes to protect all apps", scope)
		}
	}
}

const allowsNothing = "the rule allows nothing; add workflows or activities"

func ruleField(i int) string { return fmt.Sprintf("spec.rules[%d]", i) }

func (r WorkflowAccessRule) validate(d *decoder, field string) {
	d.require(field+".callers", len(r.Callers) > 0)
	for i, caller := range r.Callers {
		at := fmt.Sprintf("%s.callers[%d].appID", field, i)
		d.require(at, caller.AppID != "")
		if strings.Contains(caller.AppID, "*") {
			d.problem(at, "%q is a pattern; list the ID of each app", caller.AppID)
		}
	}
	for i, grant := range r.Workflows {
		at := fmt.Sprintf("%s.workflows[%d]", field, i)
		validatePattern(d, at+".name", grant.Name)
		d.require(at+".operations", len(grant.Operations) > 0)
		for j, operation := range grant.Operations {
			if !slices.Contains(workflowOperations, operation) {
				d.problem(fmt.Sprintf("%s.operations[%d]", at, j), "%q is not one of %s%s",
					operation, strings.Join(workflowOperations, ", "), nearest.Hint(operation, workflowOperations))
			}
		}
		if grant.Action != "" && grant.Action != "allow" {
			d.problem(at+".action", "a rule can only allow; remove this workflow from the rule to deny it")
		}
		validateRequires(d, at+".requires", grant.Requires)
		if len(grant.Requires) > 0 && slices.ContainsFunc(grant.Operations, func(o string) bool { return o != WorkflowSchedule }) {
			d.problem(at+".requires", "only schedule comes with a history; list the workflow again for its other operations")
		}
	}
	for i, grant := range r.Activities {
		at := fmt.Sprintf("%s.activities[%d]", field, i)
		validatePattern(d, at+".name", grant.Name)
		if grant.Requires != nil {
			validateRequires(d, at+".requires", *grant.Requires)
		}
	}
	if len(r.Workflows)+len(r.Activities) == 0 && len(d.typosOf(field)) == 0 {
		d.problem(field, allowsNothing)
	}
}

func validateRequires(d *decoder, field string, events []RequiredEvent) {
	if len(events) > maxRequires {
		d.problem(field, "there are %d events; list at most %d", len(events), maxRequires)
	}
	for i, e := range events {
		at := fmt.Sprintf("%s[%d]", field, i)
		d.require(at+".appID", e.AppID != "")
		d.require(at+".name", e.Name != "")
		if !slices.Contains(requiredEventTypes, e.EventType) {
			d.problem(at+".eventType", "%q is not one of %s%s", e.EventType, strings.Join(requiredEventTypes, ", "), nearest.Hint(e.EventType, requiredEventTypes))
		}
	}
}

func validatePattern(d *decoder, field, pattern string) {
	d.require(field, pattern != "")
	if _, err := path.Match(pattern, ""); err != nil {
		d.problem(field, `%q is no valid pattern; close each "[", or write "\[" for the character itself`, pattern)
	}
}
