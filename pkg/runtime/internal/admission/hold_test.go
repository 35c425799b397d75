package admission_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/admission"
)

func TestHoldRefusesOnlyRequestsWithoutAnEffect(t *testing.T) {
	request := admission.NewLoad(8<<20, nil).NewRequest(t.Context())
	admission.AddBody(request, 4<<20)
	hold := func(ctx context.Context) error {
		_, err := admission.Hold(ctx, "the app", "add replicas")
		return err
	}
	require.NoError(t, hold(request), "a body that exceeds the budget can wait")
	require.NoError(t, hold(request))
	require.ErrorContains(t, hold(request), "wait for the app: add replicas")
	require.NoError(t, hold(t.Context()), "stored work")
	admission.Begin(request)
	require.NoError(t, hold(request))
}
