package component

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

type talkative struct{}

func (talkative) Close() error { return errors.New("cannot log out with hunter2") }

func TestTheErrorOfCloseHasNoSecrets(t *testing.T) {
	s := NewSet(Kind[talkative]{
		Check: func(Spec) error { return nil },
		Open:  func(context.Context, Spec) (talkative, error) { return talkative{}, nil },
	})
	require.NoError(t, s.Open(t.Context(), Spec{Name: "a", Metadata: map[string]string{"password": "hunter2"}}))
	require.EqualError(t, s.Close(t.Context(), "a"), "cannot log out with ***")
}
