package doctor

import (
	"context"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
)

// checkProjectBackups checks that the scheduled backups of each project succeed.
func checkProjectBackups(ctx context.Context, s *snapshot) ([]Finding, error) {
	return s.eachProject(ctx, okay("no deployed project runs a server that it has to back up"), func(ctx context.Context, p project) ([]Finding, error) {
		backups, err := p.Backups(ctx)
		switch {
		case err != nil:
			return nil, err
		case backups != nil:
			return []Finding{backupFinding(p, backups, s.Now())}, nil
		case len(p.data.Volumes) > 0 && s.runs(p):
			return []Finding{warn("the project %s has no scheduled backup", p).WithEffect("its data exists only on the volumes of its servers").
				WithFix(`deploy it again, without the value backup.enabled=false, and after "dapr upgrade -k" if the control plane is older than this program`)}, nil
		}
		return nil, nil
	})
}

func backupFinding(p project, b *health.Backups, now time.Time) Finding {
	last := "none has succeeded yet"
	if !b.LastSuccess.IsZero() {
		last = "the last one is from " + b.LastSuccess.Format(time.RFC3339)
	}
	const effect = "a restore would lose everything since then"
	const look = "find the cause: kubectl describe cronjob/%s-backup -n %s, and the log of its last pod"
	const resume = `if "dapr restore" was interrupted, run it again; otherwise: kubectl patch cronjob/%s-backup -n %s -p '{"spec":{"suspend":false}}'`
	switch {
	case b.Suspended && b.IsOverdue(now):
		return problem("the backups of the project %s have stopped, because their CronJob is suspended; %s", p, last).WithEffect(effect).
			WithFix(resume, p.Name, p.Namespace)
	case b.Suspended:
		return warn("the CronJob of the backups of the project %s is suspended; %s", p, last).
			WithFix(resume, p.Name, p.Namespace)
	case b.Failed:
		return problem("the last scheduled backup of the project %s has failed; %s", p, last).WithEffect(effect).WithFix(look, p.Name, p.Namespace)
	case b.IsOverdue(now):
		return problem("the backups of the project %s have stopped: one was due at %s, and %s", p, b.Due.Format(time.RFC3339), last).
			WithEffect(effect).WithFix(look, p.Name, p.Namespace)
	case b.LastSuccess.IsZero():
		return unchecked("the backups of "+p.String(), info("the first backup of the project %s is due at %s", p, b.Due.Format(time.RFC3339)))
	}
	return okay("the project %s has backups; %s", p, last)
}
