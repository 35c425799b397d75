package process

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestOnlyAProcessAtWorkIsBusy(t *testing.T) {
	for script, want := range map[string]bool{"while :; do :; done": true, "exec sleep 3600": false} {
		cmd := exec.Command("sh", "-c", script)
		require.NoError(t, cmd.Start())
		t.Cleanup(func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		})
		var a Activity
		pids := []int{cmd.Process.Pid}
		require.False(t, a.IsBusy(pids))
		eventually.True(t, func() bool {
			time.Sleep(300 * time.Millisecond)
			return a.IsBusy(pids) == want
		}, "%s", script)
	}
}
