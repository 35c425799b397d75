package dashboard

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

func TestTheBrowserOpensInItsOwnSession(t *testing.T) {
	bin := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(bin, "setsid"), []byte("#!/bin/sh\necho \"$@\" >> \"$CALLS\"\n"), 0o700))
	t.Setenv("PATH", bin)
	for _, desktop := range []string{"DISPLAY=:99", "WAYLAND_DISPLAY=test"} {
		calls := filepath.Join(t.TempDir(), "calls")
		open := func(url string, env ...string) {
			streams, _, _, _ := iostreams.Test()
			var opts options
			opts.Factory = cmdutil.NewFactory(append(env, "CALLS="+calls), streams)
			opts.openBrowser(url)
		}
		open("http://localhost/without-a-desktop")
		open("http://localhost/?a=1&b=2", desktop)
		var got []byte
		eventually.True(t, func() bool {
			got, _ = os.ReadFile(calls)
			return len(got) > 0
		}, "the browser starts")
		require.Equal(t, "xdg-open http://localhost/?a=1&b=2\n", string(got), desktop)
	}
}
