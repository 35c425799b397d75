package servers

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// A test whose server is missing fails, and GitHub's image of macOS has no servers.
func TestMacOSJobInstallsTheServersOfItsTier(t *testing.T) {
	text, err := os.ReadFile("../../../.github/workflows/test.yml")
	require.NoError(t, err)
	workflow := string(text)
	assert.Regexp(t, `(?m)^ +`+strings.Replace(tier.FirstOnly, "=", ": ", 1), workflow, "the job must skip the second tier")

	const postgres = "postgresql@17"
	formulas := map[string]string{"redis-server": "redis", "initdb": postgres, "postgres": postgres, "pg_isready": postgres}
	installed := strings.Fields(regexp.MustCompile(`brew install .*`).FindString(workflow))
	for _, program := range firstTier {
		assert.Contains(t, installed, formulas[program], "the job must install the formula that has %s", program)
	}
	assert.Contains(t, workflow, "$(brew --prefix "+postgres+")/bin", "Homebrew does not put this formula into PATH")
}
