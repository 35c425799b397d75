package workflow

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/dapr/durabletask-go/api/protos"

	"github.com/hyperdapr/dapr/pkg/blocks/mcp/mcpworkflow"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/history/replay"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
)

// This file reports the instances that no worker takes. It reads the store, so a restart of the sidecar hides none.

const (
	// maxUnattended limits the instances that one report reads, and maxUnattendedNames its symptoms.
	maxUnattended, maxUnattendedNames = 1000, 20
	// surveyTimeout limits each of these reads, because a store without an index is scanned.
	surveyTimeout = time.Second
	// recallNamesEvery is the least time between two reads of the names of the newest instances.
	recallNamesEvery = time.Minute
)

// unattendedInstances returns a symptom for each workflow whose instances have work while the app has no worker.
func (b *Block) unattendedInstances(ctx context.Context) []symptom.Symptom {
	before := b.o.Clock.Now().Add(-symptom.Patience)
	if b.pool.Connections() > 0 || b.workerLeft.Load().After(before) || b.usable(services) != nil {
		return nil
	}
	workerType := b.typeWithWorker()
	// Unlike hasNoHost, HostedTypes does not connect the sidecar of an app without workflows to placement.
	if hosted, _ := b.o.Actors.Placement().HostedTypes(); slices.Contains(hosted, workerType) {
		return nil
	}
	found, complete := b.countWorking(ctx, before)
	if len(found) == 0 || !b.hasNoHost(ctx, workerType) {
		return nil
	}
	for i := range found {
		s := &found[i]
		s.Error = "no worker is connected: start the app's workflow runtime, and check that it uses its sidecar's gRPC port"
		if !complete {
			s.Error += "; more instances may wait than were counted"
		}
		if hint := b.spellingHint(ctx, s.Name); hint != "" {
			s.Error += "; " + hint
		}
	}
	return found
}

// countWorking counts, by workflow, the instances that have work for a worker and no progress since before a time.
func (b *Block) countWorking(ctx context.Context, before time.Time) (found []symptom.Symptom, complete bool) {
	return b.survey(ctx, record.ListWorking, func(string) bool { return true }, func(found []symptom.Symptom, in record.Summary) []symptom.Symptom {
		active := in.Status == protos.OrchestrationStatus_ORCHESTRATION_STATUS_PENDING || in.Status == protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING
		needsWorker := active && !in.Ticket.Queued() && !mcpworkflow.Reserved(in.Name)
		if needsWorker && in.Updated.Before(before) {
			return countInstance(found, symptom.NoWorker, in, in.Updated)
		}
		return found
	})
}

// survey passes the first of the wanted instances of a list to count, which adds them to the symptoms.
func (b *Block) survey(
	ctx context.Context, list record.DueList, wanted func(id string) bool, count func([]symptom.Symptom, record.Summary) []symptom.Symptom,
) (found []symptom.Symptom, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	read := 0
	err := b.records.Agenda().Walk(ctx, list, wanted, func(in record.Summary) bool {
		found = count(found, in)
		read++
		return read < maxUnattended && len(found) < maxUnattendedNames
	})
	return found, err == nil && read < maxUnattended && len(found) < maxUnattendedNames
}

// countInstance adds an instance to the symptom of its workflow, which names the oldest one.
func countInstance(found []symptom.Symptom, kind symptom.Kind, in record.Summary, since time.Time) []symptom.Symptom {
	subject := symptom.Subject{Kind: kind, Name: fmt.Sprintf("%.200s", in.Name)}
	i := slices.IndexFunc(found, func(s symptom.Symptom) bool { return s.Subject == subject })
	if i < 0 {
		return append(found, symptom.Symptom{Subject: subject, Count: 1, Since: since, Instance: in.ID})
	}
	found[i].Count++
	if since.Before(found[i].Since) {
		found[i].Since, found[i].Instance = since, in.ID
	}
	return found
}

// spellingHint names the workflow of which a name is probably a misspelling, or returns "".
func (b *Block) spellingHint(ctx context.Context, workflow string) string {
	if b.recallNames.Allow() {
		ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		// After an error, the names that this sidecar has run must do.
		page, _ := b.records.List(ctx, record.Query{Statuses: []protos.OrchestrationStatus{
			protos.OrchestrationStatus_ORCHESTRATION_STATUS_RUNNING, protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED,
		}})
		for _, in := range page.Instances {
			b.unmatched.Workflows.Add(in.Name, true)
		}
	}
	if meant := b.unmatched.Workflows.Nearest(workflow); meant != "" {
		return "did you mean the workflow " + meant + "?"
	}
	return ""
}

// addSpellingHint extends the failure with which a worker responds to the start of a workflow that it does not know.
// Only onCodeMismatch: fail lets such a response through.
func (b *Block) addSpellingHint(ctx context.Context, req *protos.WorkflowRequest, res *protos.WorkflowResponse) {
	fails := func(a *protos.WorkflowAction) bool { return a.GetCompleteWorkflow().GetFailureDetails() != nil }
	if len(req.GetPastEvents()) > 0 || !slices.ContainsFunc(res.GetActions(), fails) {
		return
	}
	mismatch := replay.Diagnose(nil, req.GetNewEvents(), res)
	if mismatch == nil || mismatch.Cause != replay.WorkflowMissing {
		return
	}
	hint := b.spellingHint(ctx, mismatch.Workflow)
	for _, a := range res.GetActions() {
		if hint != "" && fails(a) {
			a.GetCompleteWorkflow().GetFailureDetails().ErrorMessage += " (" + hint + ")"
		}
	}
}
