package formerbackup_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/internal/stores/formerbackup"
	"github.com/hyperdapr/dapr/pkg/schedulerapi"
)

// reminders takes ACTOR-TYPE or ACTOR-TYPE=DUE-TIME for each.
func reminders(epoch time.Time, all ...string) formerbackup.Jobs {
	j := formerbackup.Jobs{Epoch: epoch}
	for _, one := range all {
		actorType, due, _ := strings.Cut(one, "=")
		j.Add(&schedulerapi.Record{Key: schedulerapi.Key{ActorType: actorType}, Job: &schedulerv1.Job{DueTime: &due}})
	}
	return j
}

func TestWhichBackupIsKept(t *testing.T) {
	var unknown time.Time
	before, after := time.Now().Add(-time.Hour), time.Now().Add(time.Hour)
	for name, c := range map[string]struct {
		former, next formerbackup.Jobs
		kept         bool
	}{
		"all jobs have fired":          {reminders(before, "a"), reminders(before), false},
		"some are created again":       {reminders(before, "a", "b"), reminders(after, "a", "c"), true},
		"a change is lost":             {reminders(before, "a=2h"), reminders(after, "a=1h"), true},
		"the scheduler is an old one":  {reminders(after, "a"), reminders(before, "b"), true},
		"all are restored":             {reminders(before, "a"), reminders(after, "a", "b"), false},
		"only timers are lost":         {reminders(before, "dapr.internal.default.shop.workflow"), reminders(after), false},
		"the caller knows of a gap":    {reminders(before, "a"), formerbackup.Jobs{Epoch: before, MayBeIncomplete: true}, true},
		"the first after an upgrade":   {reminders(unknown, "a"), reminders(before, "b"), false},
		"a loss since an older file":   {reminders(unknown, "a"), reminders(after, "b"), true},
		"an older scheduler is empty":  {reminders(unknown, "a"), reminders(unknown), true},
		"an older scheduler is in use": {reminders(before, "a"), reminders(unknown, "b"), false},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "backup")
			copies := []string{".previous", ".previous-2"}
			for _, content := range copies {
				require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
				warned := false
				read := func(*os.File) (formerbackup.Jobs, error) { return c.former, nil }
				require.NoError(t, formerbackup.Keep(path, &c.next, read, func(string, ...any) { warned = true }))
				require.Equal(t, c.kept, warned)
			}
			for _, suffix := range copies {
				content, _ := os.ReadFile(path + suffix)
				require.Equal(t, c.kept, string(content) == suffix)
			}
		})
	}
}
