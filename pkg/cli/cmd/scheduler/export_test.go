package scheduler

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestAnEmptyExportOfTheBuiltInSchedulerWarns(t *testing.T) {
	for name, c := range map[string]struct {
		opts  options
		jobs  int
		warns bool
	}{
		"empty":          {warns: true},
		"with a job":     {jobs: 1},
		"a cluster":      {opts: options{kubernetes: true}},
		"the user's own": {opts: options{adminPort: 50007}},
	} {
		for _, path := range []string{"-", filepath.Join(t.TempDir(), "jobs.backup")} {
			streams, _, _, errOut := iostreams.Test()
			c.opts.Factory = cmdutil.NewFactory(nil, streams)
			require.NoError(t, c.opts.export(t.Context(), func(context.Context, io.Writer) (int, error) { return c.jobs, nil }, path))
			require.Equal(t, c.warns, strings.Contains(errOut.String(), "--admin-port"), name)
		}
	}
}
