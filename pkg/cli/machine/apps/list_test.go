//go:build !windows

package apps

import (
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestAbandoned(t *testing.T) {
	require.False(t, Abandoned(instances.Instance{PID: os.Getpid(), Extended: map[string]string{"cliPID": strconv.Itoa(os.Getppid())}}))
	require.True(t, Abandoned(instances.Instance{PID: os.Getpid(), Extended: map[string]string{"cliPID": "999999999"}}))
	require.False(t, Abandoned(instances.Instance{PID: os.Getpid()}), "nobody told who runs it")
}
