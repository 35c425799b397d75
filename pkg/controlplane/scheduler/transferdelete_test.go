package scheduler_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestAnImportDeletesOnlyTheEntriesOfItsApp(t *testing.T) {
	w := start(t, newStore(), scheduler.Options{})
	doomed := []schedulerapi.Key{job("report"), reminder("Cart", "1", "r"), byMail(job("digest")), byMail(reminder("Inbox", "1", "r"))}
	for _, key := range doomed {
		w.schedule(key, in("1h"))
	}
	w.schedule(job("kept"), in("1h"))
	owner := shopWith("aaaaaaaa")
	_, err := tryEntries[struct{}](w, schedulerapi.EntriesDelete, stateapi.DeleteCall{Owner: owner, Keys: doomed})
	require.NoError(t, err)
	own, _ := w.export(owner)
	require.Len(t, own, 1)
	require.Equal(t, "kept", own[0].Key.Name)
	owner.AppID = "mail"
	theirs, _ := w.export(owner)
	require.Len(t, theirs, 2)
}
