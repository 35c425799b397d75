package fenced

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/state"
)

// oneValue has the same value under each key.
type oneValue struct {
	Backend
	value []byte
}

func (b oneValue) GetActorKey(context.Context, string, string, string) (state.Item, error) {
	return state.Item{Data: b.value}, nil
}

// A host that crashes leaves its journal until the actor's next activation.
func TestValuesExpireInAJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lasts := func(key, seconds string) state.Operation {
			o := lasting(key, []byte("1"))
			o.Metadata["ttlInSeconds"] = seconds
			return o
		}
		written, err := encodeJournal([]state.Operation{lasts("code", "60"), lasts("session", "3600"), lasts("name", "-1")})
		require.NoError(t, err)
		time.Sleep(time.Minute)

		got, err := New(oneValue{value: written}).readJournal(t.Context(), "cart", "1", owner{Journal: journalKey})
		require.NoError(t, err)
		expired := state.Operation{Type: remove, SaveRequest: state.SaveRequest{Key: "code"}}
		require.Equal(t, []state.Operation{expired, lasts("session", "3540"), lasts("name", "-1")}, got)
	})
}
