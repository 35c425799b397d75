package workflow

import (
	"context"
	"fmt"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/workflowkey"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

// keyRules is spec.workflow.keys, compiled.
type keyRules struct {
	byWorkflow map[string]workflowkey.Expression
	// mistakes has the items that do not compile.
	mistakes []symptom.Symptom
}

func compileKeys(items []resource.WorkflowKey) *keyRules {
	rules := &keyRules{byWorkflow: make(map[string]workflowkey.Expression)}
	for _, item := range items {
		expression, err := workflowkey.Compile(item.Key)
		if err != nil {
			rules.mistakes = append(rules.mistakes, diagnostics.Setting("the entry "+item.Name+" of spec.workflow.keys", "%v", err))
			continue
		}
		rules.byWorkflow[item.Name] = expression
	}
	return rules
}

// assignKey gives a start its key. If that fails, the instance starts without one. It blocks while it reads an input
// from a binary store.
func (b *Block) assignKey(ctx context.Context, start *protos.HistoryEvent) {
	started := start.GetExecutionStarted()
	key := started.GetTags()[workflowkey.Tag]
	err := workflowkey.Check(key)
	if expression, ok := b.keys.Load().byWorkflow[started.GetName()]; ok && key == "" {
		// The start may be committed although its caller has given up.
		key, err = b.deriver.Key(context.WithoutCancel(ctx), expression, started.GetInput().GetValue())
	}
	if err != nil {
		key = ""
		b.o.Symptoms.Broken(symptom.Subject{Kind: symptom.Key, Name: started.GetName()}, "",
			fmt.Errorf("instance %.200q: %w", started.GetWorkflowInstance().GetInstanceId(), err))
	}
	workflowkey.Set(start, key)
}
