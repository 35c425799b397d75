package scheduler

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestAnEmptyExportOfTheBuiltInSchedulerWarns(t *testing.T) {
	for name, c := range map[string]struct {
		opts       options
		kubernetes bool
		jobs       int
		warns      bool
	}{
		"empty":          {warns: true},
		"with a job":     {jobs: 1},
		"a cluster":      {kubernetes: true},
		"the user's own": {opts: options{adminPort: 50007}},
	} {
		for _, path := range []string{"-", filepath.Join(t.TempDir(), "jobs.backup")} {
			streams, _, _, errOut := iostreams.Test()
			c.opts.Factory = cmdutil.NewFactory(nil, streams)
			c.opts.Kubernetes = c.kubernetes
			require.NoError(t, c.opts.export(t.Context(), func(context.Context, io.Writer) (int, error) { return c.jobs, nil }, path))
			require.Equal(t, c.warns, strings.Contains(errOut.String(), "--admin-port"), name)
		}
	}
}

func TestAnExportOfAnotherSchedulerKeepsTheFormerOne(t *testing.T) {
	streams, _, _, errOut := iostreams.Test()
	opts := options{Factory: cmdutil.NewFactory(nil, streams)}
	path := filepath.Join(t.TempDir(), "jobs.backup")
	export := func(actorType, id string) {
		record := schedulerapi.Record{Key: schedulerapi.Key{ActorType: actorType}, Job: new(schedulerv1.Job)}
		require.NoError(t, opts.export(t.Context(), func(_ context.Context, w io.Writer) (int, error) {
			write := json.NewEncoder(w).Encode
			header := schedulerapi.ExportHeader{Format: schedulerapi.ExportFormat, Version: schedulerapi.ExportVersion, SchedulerID: id}
			return 1, errors.Join(write(header), write(schedulerapi.ExportLine{Record: &record}), write(schedulerapi.ExportLine{Total: new(1)}))
		}, path))
	}
	export("Cart", "a")
	export("Account", "a")
	require.NoFileExists(t, path+".previous")
	for range 2 {
		export("dapr.internal.default.shop.workflow", "b")
		kept, err := os.ReadFile(path + ".previous")
		require.NoError(t, err)
		require.Contains(t, string(kept), "Account")
	}
	require.Contains(t, errOut.String(), "jobs.backup.previous")
}
