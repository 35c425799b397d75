package scheduler_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/controlplane/scheduler"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/jobexport"
	"github.com/hyperdapr/dapr/pkg/internal/jobs/recovery"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/schedulerext"
	"github.com/hyperdapr/dapr/pkg/internal/protocol/statetransfer"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

func TestTheOriginOfAnAppLastsAsLongAsItsEntries(t *testing.T) {
	for _, key := range []schedulerapi.Key{job("report"), reminder("Cart", "1", "r"), reminder("dapr.internal.default.shop.delayed", "1", "r")} {
		w := start(t, newStore(), scheduler.Options{Notes: &memoryNotes{values: map[string]string{recovery.RestoredNote: recovery.Now()}}})
		origin := func(used bool) statetransfer.Origin {
			o, err := tryEntries[statetransfer.Origin](w, schedulerext.EntriesOrigin, statetransfer.OriginCall{Owner: shopWith(""), Used: used})
			require.NoError(t, err)
			return o
		}
		w.schedule(reminder("dapr.internal.default.shop.workflow", "1", "r"), in("1h"))
		w.schedule(byMail(job("digest")), in("1h"))
		require.Zero(t, origin(false))
		w.schedule(key, in("1h"))
		first := origin(false)
		require.NotZero(t, first.Since)
		require.Zero(t, first.Imported, "an outage is no import")

		w.switched(statetransfer.BindCall{Owner: shopWith("aaaaaaaa"), Imported: true})
		require.NotZero(t, origin(true).Imported)
		require.Equal(t, first.Since, origin(true).Since)

		require.NoError(t, w.DeleteNamespace(t.Context(), "default"))
		require.True(t, origin(true).Since.After(first.Since))
		require.Zero(t, origin(true).Imported)
		_, err := w.Admin().Import(t.Context(), schedulerapi.ImportRequest{})
		require.NoError(t, err)
		require.NotZero(t, origin(true).Imported)
	}
}

func TestAllBackupsGetTheEpochOfTheData(t *testing.T) {
	notes := &memoryNotes{values: map[string]string{}}
	w := start(t, newStore(), scheduler.Options{Notes: notes})
	for i, note := range []string{recovery.CreatedNote, recovery.RestoredNote} {
		at := time.Date(2030+i, 1, 1, 0, 0, 0, 0, time.UTC)
		require.NoError(t, notes.SetNote(t.Context(), note, at.Format(time.RFC3339)))
		origin, err := tryEntries[statetransfer.Origin](w, schedulerext.EntriesOrigin, statetransfer.OriginCall{Owner: shopWith(""), Used: true})
		require.NoError(t, err)
		require.Equal(t, at, origin.Epoch)
		var export strings.Builder
		_, err = jobexport.Write(t.Context(), w.Admin(), &export)
		require.NoError(t, err)
		require.Contains(t, export.String(), `"epoch":"`+at.Format(time.RFC3339))
	}
}
