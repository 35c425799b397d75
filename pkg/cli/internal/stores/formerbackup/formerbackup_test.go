package formerbackup_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/internal/stores/formerbackup"
	"github.com/hyperdapr/dapr/pkg/cli/schedules"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// reminders takes ACTOR-TYPE or ACTOR-TYPE=DUE-TIME for each.
func reminders(lineage string, all ...string) formerbackup.Jobs {
	j := formerbackup.Jobs{Lineage: lineage}
	for _, one := range all {
		actorType, due, _ := strings.Cut(one, "=")
		j.Add(&schedulerapi.Record{Key: schedulerapi.Key{ActorType: actorType}, Job: &schedulerv1.Job{DueTime: &due}})
	}
	return j
}

func TestWhichBackupIsKept(t *testing.T) {
	const unknown, before, after, restored = "", "a:2", "a:2 b:1", "a:1 c:1"
	for name, c := range map[string]struct {
		former, next formerbackup.Jobs
		kept         bool
	}{
		"all jobs have fired":          {reminders(before, "a"), reminders(after), false},
		"some are created again":       {reminders(before, "a", "b"), reminders(restored, "a", "c"), true},
		"a change is lost":             {reminders(before, "a=2h"), reminders(restored, "a=1h"), true},
		"the scheduler is an old one":  {reminders(after, "a"), reminders(before, "b"), true},
		"all are restored":             {reminders(before, "a"), reminders(restored, "a", "b"), false},
		"only timers are lost":         {reminders(before, "dapr.internal.default.shop.workflow"), reminders(restored), false},
		"the file proves nothing":      {reminders(unknown, "a"), reminders(before, "b"), true},
		"the scheduler proves nothing": {reminders(before, "a"), reminders(unknown, "b"), true},
		"both are older":               {reminders(unknown, "a"), reminders(unknown, "b"), true},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "backup")
			copies := []string{".previous", ".previous-2"}
			for i, content := range copies {
				require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
				var warning string
				read := func(*os.File) (formerbackup.Jobs, error) { return c.former, nil }
				require.NoError(t, formerbackup.Keep(path, &c.next, read, func(format string, args ...any) { warning = fmt.Sprintf(format, args...) }))
				require.Equal(t, c.kept, warning != "")
				require.Equal(t, c.kept && i == 1, strings.Contains(warning, "now 2 such copies"))
			}
			for _, suffix := range copies {
				content, _ := os.ReadFile(path + suffix)
				require.Equal(t, c.kept, string(content) == suffix)
			}
		})
	}
}

// twoPages is a scheduler that has counted an export.
type twoPages struct{ schedulerapi.Admin }

func (twoPages) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	if req.Export && req.After == "" {
		page = schedulerapi.Page{Lineage: "a:2", Next: "more"}
	}
	return page, nil
}

func TestAnExportInDaprsFormatHasItsProof(t *testing.T) {
	var file bytes.Buffer
	_, err := schedules.Of(twoPages{}).ExportForDapr(t.Context(), &file)
	require.NoError(t, err)
	require.Equal(t, "a:2", formerbackup.OfExport(&file).Lineage)
}
