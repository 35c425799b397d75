package testworld

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
)

func TestOnlyAnUnusedEnvironmentIsLent(t *testing.T) {
	plain, variables := environmentRequest{Reuse: true, PrintsReport: true}, map[string]string{URLEnv: "url"}
	var l loan
	require.Nil(t, l.take(plain), "the command has not started")
	l.offer(variables)
	for _, other := range []environmentRequest{{}, {Reuse: true, Mock: []string{"bank"}}, {Reuse: true, Answers: []mocks.Answer{{}}}, {Reuse: true, StartTime: time.Now()}} {
		require.Nil(t, l.take(other))
	}
	require.Equal(t, variables, l.take(plain))
	l.noteUse()
	require.True(t, l.end(false))
	require.Nil(t, l.take(plain), "it is lent once")
	require.True(t, l.is(loanReported))
	l.noteUse()
	require.False(t, l.is(loanReported), "a later test needs the run's report")

	var used loan
	used.offer(variables)
	used.noteUse()
	require.Nil(t, used.take(plain))
	require.False(t, used.end(false))
}
