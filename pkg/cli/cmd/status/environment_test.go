package status

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/health"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/release"
)

func TestTheStatusOfAnEnvironment(t *testing.T) {
	now := time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)
	commit := strings.Repeat("c", 40)
	s := environmentStatus{Project: "shop", Environment: "production", Namespace: "live"}
	s.Apps = []release.AppStatus{{
		AppID: "orders", Health: "healthy", Ready: 2, Replicas: 2, Commit: commit, Dirty: true,
		Hosts: []string{"shop.example.com"}, Image: "shop:1@sha256:" + strings.Repeat("d", 64),
	}}
	s.Releases = []release.Revision{{Revision: 2, Time: now.Add(time.Second), Result: release.Healthy, Commit: commit, Description: "Promotion from staging"}}
	s.Servers = []serverStatus{
		{Server: health.Server{Name: "postgres", Volume: health.Use{Used: 2 << 30, Total: 8 << 30}}},
		{Server: health.Server{Name: "redis"}, Problem: "the server does not run"},
	}
	s.Backups = &health.Backups{LastSuccess: now.Add(-50 * time.Hour), Due: now.Add(-26 * time.Hour)}
	var out strings.Builder
	require.NoError(t, s.write(&out, now))
	require.Regexp(t, `^shop in production \(namespace live\)

APP ID +HEALTH +READY +COMMIT +HOSTS +IMAGE
orders +healthy +2/2 +c{12}-dirty +shop.example.com +shop:1@sha256:d{12}

REVISION +AGE +RESULT +COMMIT +DESCRIPTION
2 +0s +healthy +c{12} +Promotion from staging

SERVER +VOLUME +PROBLEM
postgres +2.* of 8.* \(25%\)
redis +the server does not run

Last backup: 2d ago; the next one is overdue
$`, out.String())
}
