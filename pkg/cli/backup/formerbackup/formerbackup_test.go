package formerbackup_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/backup/formerbackup"
	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var now = time.Date(2027, 1, 2, 3, 0, 0, 0, time.UTC)

// backup has the ID of a scheduler, and ten jobs for each letter of jobs: a future job (j), a job that was due (d), an overdue
// job that repeats (s), a reminder (r), a delayed event (e), or the timer of a workflow (w).
type backup struct{ id, jobs string }

func (b backup) addTo(c *formerbackup.Contents) *formerbackup.Contents {
	c.IDs[formerbackup.Scheduler] = b.id
	for _, kind := range strings.Repeat(b.jobs, 10) {
		r := &schedulerapi.Record{Job: new(schedulerv1.Job), Next: now.Add(time.Hour)}
		r.Key.ActorType = map[rune]string{'r': "Cart", 'e': "dapr.internal.default.shop.delayed", 'w': "dapr.internal.default.shop.workflow"}[kind]
		if kind == 'd' || kind == 's' {
			r.Next = now.Add(-time.Hour)
		}
		if kind == 's' {
			r.Job.Schedule = new("@daily")
		}
		c.AddJob(r)
	}
	return c
}

func TestWhichBackupIsKept(t *testing.T) {
	for name, c := range map[string]struct {
		former, next backup
		kept         bool
	}{
		"nothing has changed":          {backup{"a", "jre"}, backup{"a", "jre"}, false},
		"half are left":                {backup{"a", "jjjjrrrr"}, backup{"a", "jjrr"}, false},
		"fewer jobs are left":          {backup{"a", "jjjr"}, backup{"a", "jrrr"}, true},
		"a small app has none left":    {backup{"a", "jr"}, backup{"a", ""}, false},
		"the reminders are gone":       {backup{"a", "jrr"}, backup{"a", "jjj"}, true},
		"the delayed events are gone":  {backup{"a", "ee"}, backup{"a", ""}, true},
		"repeating jobs are gone":      {backup{"a", "ss"}, backup{"a", ""}, true},
		"all jobs have fired":          {backup{"a", "ddd"}, backup{"a", ""}, false},
		"only timers are gone":         {backup{"a", "www"}, backup{"a", ""}, false},
		"the scheduler is another one": {backup{"a", "j"}, backup{"b", "jj"}, true},
		"the file is older":            {backup{"", "j"}, backup{"a", "j"}, true},
		"the file is older, and empty": {backup{"", ""}, backup{"a", "j"}, false},
		"the scheduler is older":       {backup{"a", "j"}, backup{"", "j"}, false},
		"both are older, after a loss": {backup{"", "jj"}, backup{"", ""}, true},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "backup")
			copies := []string{".previous", ".previous-2"}
			for i, content := range copies {
				require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
				var warning string
				read := func(_ *os.File, former *formerbackup.Contents) error {
					c.former.addTo(former)
					return nil
				}
				next := c.next.addTo(formerbackup.NewContents(now))
				require.NoError(t, formerbackup.Keep(path, next, read, func(format string, args ...any) { warning = fmt.Sprintf(format, args...) }))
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

// twoPages is a scheduler with an ID.
type twoPages struct{ schedulerapi.Admin }

func (twoPages) List(_ context.Context, req schedulerapi.ListRequest) (page schedulerapi.Page, _ error) {
	if req.Export && req.After == "" {
		page = schedulerapi.Page{SchedulerID: "a", Next: "more"}
	}
	return page, nil
}

func TestAnExportInDaprsFormatHasTheSchedulersID(t *testing.T) {
	var file bytes.Buffer
	_, err := schedules.Of(twoPages{}).ExportForDapr(t.Context(), &file)
	require.NoError(t, err)
	contents := formerbackup.NewContents(now)
	contents.AddExport(&file)
	require.Equal(t, "a", contents.IDs[formerbackup.Scheduler])
}
