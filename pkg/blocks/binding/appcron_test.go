package binding

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

func TestATickOfARemovedCronIsNoFailedCall(t *testing.T) {
	b := &Block{bindings: component.NewSet(component.Kind[*binding]{})}
	b.bindings.OnUndeclared(func(name string) { t.Errorf("a call of %s is recorded", name) })
	require.False(t, b.mayReadCron("report"))
	b.bindings.NotOpen("report", errors.New("no scheduler"))
	require.True(t, b.mayReadCron("report"))
}
