//go:build linux

package install

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVulncheck(t *testing.T) {
	t.Parallel()
	// Each program is a file with what govulncheck prints for it.
	programs := map[string]string{
		"clean": `{"config": {"scan_mode": "binary"}} {"osv": {"id": "GO-0"}}`,
		"one":   `{"finding": {"osv": "GO-1", "fixed_version": "v1.1.0", "trace": [{"module": "a.example/m", "version": "v1.0.0"}]}}`,
		"ten":   `{"finding": {"osv": "GO-10", "trace": [{"module": "a.example/m", "version": "v1.0.0"}]}}`,
	}
	const both = "# A comment.\n\na.example/m GO-1 GO-10\nNot called.\n"
	for _, tt := range []struct {
		name, explanations, programs, want string
		passes                             bool
	}{
		{"nothing", "# A comment.\n", "clean", "1 programs, 0 findings", true},
		{"explained", both, "one clean ten one", "4 programs, 2 findings", true},
		{"no explanations", "", "one", "explain them in file:\na.example/m GO-1 (fixed in: v1.1.0)\n", false},
		{"one unexplained", "a.example/m GO-1\nNot called.\n", "one ten", "explain them in file:\na.example/m GO-10 (fixed in: no version)\n", false},
		{"another module", "b.example/m GO-1\nNot called.\n", "one", "explain them in file:\na.example/m GO-1 ", false},
		{"stale", both, "ten", "Remove them from file:\na.example/m GO-1\n", false},
		{"all stale", both, "clean", "Remove them from file:\na.example/m GO-1\na.example/m GO-10\n", false},
		{"no reason", "a.example/m GO-1\n", "one", "and below them a reason: a.example/m GO-1\n", false},
		{"failed scan", "", "missing clean", "missing", false},
		{"no programs", "", "", "usage:", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			p := newUser(t, &mirror{}, "jq", "sort", "comm", "grep")
			p.addProgram(t, "govulncheck", `[ "$1 $2 $3 $4 $5 $6" = '-db file:///db -mode binary -format json' ] && cat "$7"`)
			p.env = []string{"VULNDB=file:///db"}
			dir := t.TempDir()
			for name, text := range programs {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
			}
			require.NoError(t, os.WriteFile(filepath.Join(dir, "file"), []byte(tt.explanations), 0o644))
			vulncheck, err := filepath.Abs("../../install/vulncheck.sh")
			require.NoError(t, err)
			cmd := p.command(t, vulncheck, strings.Fields("file "+tt.programs)...)
			cmd.Dir = dir
			out, err := cmd.CombinedOutput()
			assert.Equal(t, tt.passes, err == nil, "%v", err)
			assert.Contains(t, string(out), tt.want)
		})
	}
}

func TestVulnerablePackagesAreNotLinked(t *testing.T) {
	t.Parallel()
	out, err := exec.Command("go", "list", "-deps", "../../cmd/...").Output()
	require.NoError(t, err)
	require.Contains(t, string(out), "\nnet/http\n")
	for _, m := range regexp.MustCompile(`(?m)^Not linked: (\S+)`).FindAllStringSubmatch(readFile(t, "../../install/vulnerabilities.txt"), -1) {
		assert.Empty(t, regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(m[1])+`(/.*)?$`).FindAllString(string(out), -1),
			"install/vulnerabilities.txt says that no program links %s: update its module", m[1])
	}
}
