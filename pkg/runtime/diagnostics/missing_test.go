package diagnostics_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/runtime/diagnostics"
)

func TestWhatIsMissingIsReportedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		activity := symptom.Subject{Kind: symptom.Activity, Name: "Charge"}
		store := symptom.Subject{Kind: symptom.Component, Name: "ledger"}
		r := diagnostics.New(slog.New(slog.DiscardHandler))
		r.NoteMissing(store.Kind, store.Name)
		r.NoteMissing(activity.Kind, activity.Name)
		require.Equal(t, []symptom.Subject{activity, store}, r.Report(t.Context()).Missing)

		r.SetComponents(map[string]bool{"ledger": true, "Charge": true})
		require.Equal(t, []symptom.Subject{activity}, r.Report(t.Context()).Missing)

		time.Sleep(time.Hour)
		require.Empty(t, r.Report(t.Context()).Missing)
	})
}

func TestAnAddedComponentEndsItsSymptom(t *testing.T) {
	r := diagnostics.New(slog.New(slog.DiscardHandler))
	r.Broken(symptom.Subject{Kind: symptom.Component, Name: "ledger"}, "", errDown)
	r.SetComponents(map[string]bool{"ledger": true})
	require.Empty(t, r.Report(t.Context()).Symptoms)
}
