package root

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
)

func backupOf(t *testing.T, project string) string {
	t.Helper()
	var file strings.Builder
	w := backupapi.NewWriter(&file, project, project+"-staging", time.Now())
	_, err := w.Add(backupapi.ValuesPart)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return file.String()
}

func TestAWrongBackupReachesNoCluster(t *testing.T) {
	m := newTeam(t)
	whole := backupOf(t, "shop")
	for refusal, content := range map[string]string{
		"damaged or incomplete":          whole[:len(whole)-10],
		"not the backup of a project":    "\x1f\x8b",
		`a backup of the project "bank"`: backupOf(t, "bank"),
	} {
		m.writes("wrong.backup", content)
		said := m.says("restore -e staging -f wrong.backup --yes")
		assert.Contains(t, said, "nothing was changed")
		assert.Contains(t, said, refusal)
	}
	assert.Zero(t, m.test.Requests.Load()+m.other.Requests.Load())
}

func TestFlagsThatContradictABackup(t *testing.T) {
	m := newTeam(t)
	for line, refusal := range map[string]string{
		"restore -e staging -f a --backup latest": "give either",
		"restore -e staging -f -":                 "must name a file",
		"backup -e staging --list -o a":           "--list only lists",
		"backup -e staging --with-secrets":        "need --output-file",
		"backup -e staging -o - --output json":    "leave out --output",
		"backup -k --list":                        "--list is for the backup of a project",
		"backup -k":                               "--output-file must name a file",
	} {
		assert.Contains(t, m.says(line), refusal, line)
	}
	assert.Zero(t, m.test.Requests.Load()+m.other.Requests.Load())
}

func TestAFailedBackupKeepsTheEarlierFile(t *testing.T) {
	m := newTeam(t)
	m.writes("shop.backup", "earlier")
	said := m.says("backup -e staging -o shop.backup")
	assert.Contains(t, said, "[exit code")
	assert.Equal(t, "earlier", m.reads("shop.backup"))
	assert.Positive(t, m.test.Requests.Load())
	assert.Zero(t, m.other.Requests.Load())
}
