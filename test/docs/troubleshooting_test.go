//go:build linux

package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// mistakes is the session that provokes the messages of docs/guide/troubleshooting.md.
const mistakes = "testdata/troubleshooting.md"

// TestMistakesAndMigration types the sessions behind two pages that only describe their results.
func TestMistakesAndMigration(t *testing.T) {
	tier.Second(t, "runs examples")
	t.Parallel()
	for _, path := range []string{mistakes, "testdata/migration.md"} {
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			newPage(t, path).run(t, readPage(t, path))
		})
	}
}

// The headings of docs/guide/troubleshooting.md quote messages. A command in the session must print
// each of them, except those about the stand-in for Redis and a missing scheduler or worker, which their code or tests must have.
func TestMessagesInTroubleshootingArePrinted(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "docs", "guide", "troubleshooting.md"))
	require.NoError(t, err)
	var printed strings.Builder
	for _, b := range readPage(t, mistakes) {
		if b.isSession() {
			for _, c := range b.commands(t) {
				printed.WriteString(strings.Join(c.output, "\n") + "\n")
			}
		}
	}
	for _, file := range []string{"pkg/controlplane/local/embeddedredis/limits.go", "test/e2e/testdata/local-redis-real.txtar", "test/actors/jobs_test.go", "pkg/blocks/workflow/errors.go"} {
		source, err := os.ReadFile(filepath.Join(root, file))
		require.NoError(t, err)
		printed.WriteString(strings.ReplaceAll(string(source), "'$REDIS',", "6379 "))
	}
	headings := regexp.MustCompile(`(?m)^## "(.*)"$`).FindAllStringSubmatch(string(text), -1)
	require.Greater(t, len(headings), 10, "number of messages")
	for _, m := range headings {
		message := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(m[1]), "…", ".*"))
		// Within JSON a message's own quotes are escaped.
		assert.True(t, message.MatchString(strings.ReplaceAll(printed.String(), `\"`, `"`)), "%s does not print this message of docs/guide/troubleshooting.md: %s", mistakes, m[1])
	}
}
