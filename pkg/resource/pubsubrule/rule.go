package pubsubrule

import (
	"fmt"
	"strings"
	"unicode"

	"cel.dev/cel-go/cel"

	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/text/celexpr"
)

// This file compiles a rule of a Subscription, for the sidecar and for "dapr lint". It also computes the id and
// the input that a rule's target gets for an event, and reads the limits on a Subscription's concurrency and rate.

// maxName limits the names in a target, in bytes. The actor API has the same limit.
const maxName = 1024

// Rule is a compiled rule. It is safe for concurrent use.
type Rule struct {
	// Match is nil if the rule takes every event. Its variable is "event".
	Match celexpr.Evaluator
	// traced is Match with the results of its parts, which costs more. It is nil if one error cannot hide another.
	traced celexpr.Evaluator
	// Target is nil if the rule has a path.
	Target *Target
	// ID and Input are nil where the rule has the default.
	ID, Input *celexpr.Value
	// OrStart is the workflow that a raised event starts if needed, or empty. StartInput is nil if that gets no input.
	OrStart    string
	StartInput *celexpr.Value
}

// Mistake is what is wrong with one field of a rule.
type Mistake struct {
	// Field is the path below the rule, such as "startWorkflow.id".
	Field   string
	Message string
}

var eventVariable = celexpr.NewVariable(variable, cel.MapType(cel.StringType, cel.DynType), "event.data")

const variable = "event"

// Compile returns the rule, which can be used only if there are no mistakes.
func Compile(rule resource.Rule) (Rule, []Mistake) {
	var c compiler
	if strings.TrimSpace(rule.Match) != "" {
		c.match(rule.Match)
	}
	targets := TargetOf(rule)
	if len(targets) == 0 {
		return c.Rule, c.mistakes
	}
	c.Target = &targets[len(targets)-1]
	if len(targets) > 1 || rule.Path != "" {
		c.mistakes = append(c.mistakes, Mistake{string(c.Target.Kind), "a rule has only one of path, invokeActor, startWorkflow and raiseEvent: remove the others"})
		return c.Rule, c.mistakes
	}
	switch c.Target.Kind {
	case InvokeActor:
		t := rule.InvokeActor
		c.actor(t.Type, t.Method)
		c.values(t.ID, t.Input)
	case StartWorkflow:
		t := rule.StartWorkflow
		c.name("name", t.Name, "")
		c.values(t.ID, t.Input)
		if t.OrStart != nil {
			c.fail("orStart", "only raiseEvent has it: remove it, or use raiseEvent")
		}
	case RaiseEvent:
		t := rule.RaiseEvent
		c.name("name", t.Name, "")
		c.values(t.ID, t.Input)
		if t.OrStart != nil {
			c.orStart(*t.OrStart)
		}
	}
	return c.Rule, c.mistakes
}

type compiler struct {
	Rule
	mistakes []Mistake
}

// fail adds a mistake in a field of the target.
func (c *compiler) fail(field, format string, args ...any) {
	c.mistakes = append(c.mistakes, Mistake{string(c.Target.Kind) + "." + field, fmt.Sprintf(format, args...)})
}

func (c *compiler) match(text string) {
	const example = `event.type == "order"`
	e, err := eventVariable.Env()
	if err == nil {
		c.Match, err = celexpr.Condition(e, text, example)
	}
	if err == nil && (strings.Contains(text, "||") || strings.Contains(text, "&&")) {
		c.traced, err = celexpr.Condition(e, text, example, cel.EvalOptions(cel.OptTrackState))
	}
	if err != nil {
		c.mistakes = append(c.mistakes, Mistake{"match", err.Error()})
	}
}

func (c *compiler) actor(actorType, method string) {
	c.name("type", actorType, `/\?#`)
	c.name("method", method, `/\?#`) // with a slash, an event could pass for a reminder
	if reservedactor.Is(actorType) {
		c.fail("type", "types that begin with %q are reserved for the sidecar: use startWorkflow or raiseEvent to reach a workflow", reservedactor.Prefix)
	}
	if strings.Contains(actorType, "||") {
		c.fail("type", `%.100q contains "||", which no actor type has`, actorType)
	}
}

func (c *compiler) orStart(start resource.WorkflowStart) {
	c.name("orStart.name", start.Name, "")
	c.OrStart = start.Name
	if strings.TrimSpace(start.Input) == "" {
		return
	}
	var err error
	if c.StartInput, err = compileInput(start.Input); err != nil {
		c.fail("orStart.input", "%v", err)
	}
}

func (c *compiler) name(field, name, forbidden string) {
	bad := strings.IndexFunc(name, func(r rune) bool { return unicode.IsControl(r) || strings.ContainsRune(forbidden, r) })
	switch {
	case strings.TrimSpace(name) == "":
		c.fail(field, "missing")
	case len(name) > maxName:
		c.fail(field, "has %d bytes; the limit is %d", len(name), maxName)
	case bad >= 0:
		c.fail(field, "%.100q contains %.1q: write only the name", name, name[bad:])
	case name == "." || name == "..":
		c.fail(field, "%q is not a name", name)
	}
}

func (c *compiler) values(id, input string) {
	var err error
	switch {
	case strings.TrimSpace(id) != "":
		if c.ID, err = compileID(id); err != nil {
			c.fail("id", "%v", err)
		}
	case c.Target.Kind != StartWorkflow:
		c.fail("id", "missing: write a CEL expression, such as event.data.orderId")
	}
	if text := strings.TrimSpace(input); text == "" || text == "event.data" {
		return
	}
	if c.Input, err = compileInput(input); err != nil {
		c.fail("input", "%v", err)
	}
}
