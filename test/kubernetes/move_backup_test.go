//go:build kubernetes

package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const cliImageName = "localhost/dapr-cli:1"

// cliImage returns the archive of an image with what the guide's Dockerfile provides.
func (c cluster) cliImage(t *testing.T) string {
	t.Helper()
	f := newFiles(t)
	f.program("/bin/sh", "/usr/bin/sh")
	f.program("/bin/date", "/usr/bin/date")
	f.program(c.cli, "/usr/bin/dapr")
	f.add("../../LICENSE", "/app/LICENSE") // creates the working directory
	return f.save(cliImageName)
}

// nightlyBackupOfGuide returns the manifest and the two scripts of the guide, for a namespace with the rules of OpenShift.
func nightlyBackupOfGuide(t *testing.T) (manifest, backup, restore string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guide/backups.md")
	require.NoError(t, err)
	_, section, _ := strings.Cut(string(page), "## A nightly backup in a cluster")
	section, _, _ = strings.Cut(section, "\n## ")
	section = strings.NewReplacer("registry.example.com/team/dapr-cli:1", cliImageName, "fsGroup: 65532", "", "--timeout=30m", "--timeout=2m").Replace(section)
	blocks := regexp.MustCompile("(?s)```(?:yaml|sh) .*?\n(.*?)```").FindAllStringSubmatch(section, -1)
	require.Len(t, blocks, 3)
	return blocks[0][1], blocks[1][1], blocks[2][1]
}

// restoreNightlyBackup leaves the shop running, with the state that it had before.
func (m *moving) restoreNightlyBackup(t *testing.T, c cluster) {
	a := m.admin
	c.load(t, c.cliImage(t))
	manifest, backup, restore := nightlyBackupOfGuide(t)
	require.NoError(t, os.WriteFile(filepath.Join(a.home, "backup.yaml"), []byte(manifest), 0o600))
	defer func() {
		if t.Failed() {
			logs, _ := a.tryKubectl(t, "logs", "-l", "job-name in (first-backup, restore)", "--tail=30", "--prefix")
			t.Log(logs)
		}
		a.kubectl(t, "delete", "cronjob/shop-backup", "--ignore-not-found")
		a.kubectl(t, "scale", "deployment/shop", "--replicas=1")
	}()
	withKubectl := `PATH="` + c.bin + `:$PATH"; `

	out := a.shell(t, withKubectl+backup)
	a.kubectl(t, "patch", "cronjob/shop-backup", "-p", `{"spec": {"suspend": true}}`) // A test at night must not get a second backup.
	require.Regexp(t, `30,?006 values, 7 workflows`, out)
	file := regexp.MustCompile(`/backups/\w+\.state`).FindString(out)

	a.dapr(t, ofShop("state", "set", "-k", "reserved-event", `"overwritten"`)...)
	a.dapr(t, ofShop("workflow", "run", "-k", "order", "-i", "afterwards", `--input={"data": {"id": "afterwards", "item": "hat", "count": 20}}`)...)
	a.awaitOutput(t, "TimerCreated", "workflow", "history", "-k", "afterwards")

	require.Contains(t, a.shell(t, withKubectl+strings.Replace(restore, "/backups/Mon.state", file, 1)), "Imported and verified")
	a.kubectl(t, "rollout", "status", "deployment/shop", "--timeout=120s")
	a.awaitOutput(t, `(?s)(COMPLETED.*){7}`, "workflow", "list", "-k")
	require.Contains(t, a.dapr(t, ofShop("state", "get", "-k", "reserved-event")...), "hat")
	require.NotContains(t, a.dapr(t, ofShop("workflow", "list", "-k")...), "afterwards")
	require.NotContains(t, a.dapr(t, ofShop("state", "list", "-k", "reserved-")...), "afterwards")
}
