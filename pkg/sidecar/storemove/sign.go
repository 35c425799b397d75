package storemove

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/backend/runtimestate/dedup"

	"github.com/hyperdapr/dapr/pkg/blocks/workflow/record"
	"github.com/hyperdapr/dapr/pkg/blocks/workflow/signing"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
)

// This file signs imported histories on the user's request. A sidecar that runs the app has no such route, and never
// accepts an unsigned history.

func (t *Transfer) allowUnsigned(context.Context) error {
	if !t.signer.On() {
		return cmp.Or(t.signer.Err(), errors.New("the target does not sign histories: enable the feature "+signing.Feature+" in the app's Configuration, or leave out the flag"))
	}
	t.signable.Store(new(record.SignableCheck))
	return nil
}

func (t *Transfer) checkWorkflowRow(id, key string, row []byte) error {
	if check := t.signable.Load(); check != nil {
		return check.Row(t.signer, id, key, row)
	}
	err := record.CheckImported(t.signer, key, row)
	if errors.Is(err, signing.ErrSetup) && t.signer.On() {
		return errors.New("its history is unsigned, and the target signs histories: if you trust the file, add --sign-histories")
	}
	return err
}

// sign signs those of the instances that are unsigned, and returns their number.
func (t *Transfer) sign(ctx context.Context, ids []string) (signed int, _ error) {
	records := record.New(t.app.States, reservedactor.Type(t.app.Namespace, t.app.ID, reservedactor.Workflow), record.Options{KeepRaw: true})
	for _, id := range ids {
		in, err := records.Load(ctx, id)
		switch {
		case errors.Is(err, record.ErrNotFound): // An interrupted purge has left the row.
			continue
		case err != nil:
			return signed, err
		case len(in.History) == 0 || len(in.Signatures) > 0 || signing.Condemned(in.History):
			continue
		}
		if err := t.signInstance(ctx, records, in); err != nil {
			return signed, fmt.Errorf("workflow %.200q: %w", id, err)
		}
		signed++
	}
	return signed, nil
}

// signInstance gives the whole history one signature, and attests the results that wait in the inbox.
func (t *Transfer) signInstance(ctx context.Context, records *record.Store, in *record.Instance) error {
	chain, rawHistory, err := t.signer.Sign(signing.Chain{}, 0, in.History)
	if err != nil {
		return err
	}
	attesters := make([][]byte, len(in.Inbox))
	for i, waiting := range in.Inbox {
		if attesters[i], err = t.attest(in, waiting); err != nil {
			return err
		}
	}
	external, err := signing.Foreign(in.ExternalCertificates, attesters...)
	if err != nil {
		return err
	}
	return records.Amend(ctx, in, rawHistory, record.Change{
		Signatures: chain.Signatures, Certificates: chain.Certificates, ExternalCertificates: external, DropInbox: len(in.Inbox), Inbox: in.Inbox,
	})
}

// attest adds an attestation to the result of an activity or a child, and returns its certificates. It ignores other events.
func (t *Transfer) attest(in *record.Instance, result *protos.HistoryEvent) (certificates []byte, err error) {
	kind, id, endsStep := dedup.Of(result)
	if !endsStep || kind == dedup.KindTimer {
		return nil, nil
	}
	at := slices.IndexFunc(in.History, func(e *protos.HistoryEvent) bool {
		isCall := e.GetTaskScheduled() != nil || e.GetChildWorkflowInstanceCreated() != nil
		return isCall && e.GetEventId() == id
	})
	if at < 0 {
		return nil, fmt.Errorf("it has a result for the step %d, which its history lacks: purge it before the export", id)
	}
	step := in.History[at]
	if task := step.GetTaskScheduled(); task != nil {
		err = t.signer.AttestActivity(in.ID, task.GetName(), task.GetInput(), result)
	} else {
		err = t.signer.AttestChild(in.ID, step.GetChildWorkflowInstanceCreated().GetInput(), result)
	}
	if err != nil {
		return nil, err
	}
	return t.signer.Admit(in.ID, step, result, nil)
}
