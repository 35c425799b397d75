package release

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"
)

type job struct {
	Needs       any // a name, or a list of names
	If, Uses    string
	RunsOn      string `json:"runs-on"`
	Permissions map[string]string
	Steps       []struct {
		Uses, Run, If   string
		ContinueOnError any `json:"continue-on-error"`
		Env             map[string]string
		With            map[string]any
	}
}

type workflow struct{ Jobs map[string]job }

func releaseWorkflow(t *testing.T) workflow {
	t.Helper()
	var w workflow
	require.NoError(t, yaml.Unmarshal([]byte(read(t, filepath.Join(root, ".github", "workflows", "release.yml"))), &w))
	return w
}

// find returns the only job and step whose action, script or variables contain the text.
func (w workflow) find(t *testing.T, text string) (name string, step int) {
	t.Helper()
	found := 0
	for n, j := range w.Jobs {
		for i, s := range j.Steps {
			all := s.Uses + s.Run
			for _, value := range s.Env {
				all += value
			}
			if strings.Contains(all, text) {
				name, step = n, i
				found++
			}
		}
	}
	require.Equal(t, 1, found, "the steps with %q", text)
	return name, step
}

// before returns the jobs for which a job waits, directly or not.
func (w workflow) before(name string) (all []string) {
	needs, isList := w.Jobs[name].Needs.([]any)
	if !isList {
		needs = []any{w.Jobs[name].Needs}
	}
	for _, need := range needs {
		if other, ok := need.(string); ok {
			all = append(append(all, other), w.before(other)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

const makesPublic = "--draft=false"

func TestOnlyTheTestsAndTheBuildBlockARelease(t *testing.T) {
	w := releaseWorkflow(t)
	build, _ := w.find(t, "make release-files DRAFT=1")
	publish, _ := w.find(t, makesPublic)
	assert.Equal(t, []string{build, "test"}, w.before(publish))
	assert.Equal(t, []string{"test"}, w.before(build), "the build pushes the image")
	assert.Contains(t, read(t, filepath.Join(root, w.Jobs["test"].Uses)), "inputs.command || 'make test-all'")
	assert.True(t, strings.HasPrefix(w.Jobs[build].RunsOn, "ubuntu-"))
	assert.NotContains(t, w.Jobs[build].Permissions, "id-token", "the build tools could sign as the workflow")
}

// The Go of a runner, or that of go.mod, can be too old for the scan.
func TestNewestGoBuildsAndTheScanPrecedesPublishing(t *testing.T) {
	w := releaseWorkflow(t)
	build, _ := w.find(t, "make release-files")
	name, step := w.find(t, "actions/setup-go")
	require.Equal(t, build, name)
	inputs := w.Jobs[name].Steps[step].With
	assert.Subset(t, inputs, map[string]any{"check-latest": true})
	assert.Regexp(t, `^~1\.\d+\.\d+$`, inputs["go-version"], "give the oldest patch release that passes the scan, and allow later ones")

	recipe := regexp.MustCompile(`(?m)^release-files:\n(\t.*\n)+`).FindString(read(t, filepath.Join(root, "install", "release.mk")))
	assert.Regexp(t, `(?s) release-snapshot\n.* vulncheck\n.* release-push\n.* goreleaser\n`, recipe)
}

func TestPublicReleaseHasItsSignatures(t *testing.T) {
	w := releaseWorkflow(t)
	publish, last := w.find(t, makesPublic)
	signer, _ := w.find(t, "cosign sign-blob")
	assert.Equal(t, publish, signer)
	assert.Len(t, w.Jobs[publish].Steps, last+1, "no step may fail after the release is public")
	assert.Empty(t, w.Jobs[publish].If)
	for _, s := range w.Jobs[publish].Steps {
		assert.Empty(t, s.If)
		assert.Nil(t, s.ContinueOnError)
	}
}

// The manifests and the installers name the addresses of a public release.
func TestPackagesFollowThePublicRelease(t *testing.T) {
	w := releaseWorkflow(t)
	publish, _ := w.find(t, makesPublic)
	for _, text := range []string{"install/packages.sh", "secrets.PACKAGES_TOKEN", "./install"} {
		name, _ := w.find(t, text)
		assert.Contains(t, w.before(name), publish, text)
	}

	type manager struct {
		SkipUpload string `json:"skip_upload"`
	}
	var config struct{ Brews, Scoops, Winget []manager }
	require.NoError(t, yaml.Unmarshal([]byte(read(t, filepath.Join(root, ".goreleaser.yaml"))), &config))
	assert.Equal(t, []manager{{"true"}, {"true"}, {"true"}}, slices.Concat(config.Brews, config.Scoops, config.Winget))
}

// A tag of an action can be moved to other code.
func TestActionsArePinned(t *testing.T) {
	pinned := regexp.MustCompile(`^(|\./.+|.+@[0-9a-f]{40})$`)
	for name, j := range releaseWorkflow(t).Jobs {
		for _, s := range j.Steps {
			assert.Regexp(t, pinned, s.Uses, name)
		}
	}
}

// The bytes of a release depend on the version of zstd, so that of the runner or of a user must not be used.
func TestReleaseHasAPinnedCompressor(t *testing.T) {
	assert.Contains(t, read(t, filepath.Join(root, "install", "release.mk")), "-small -zstd .cache/bin/zstd")
	deps := read(t, filepath.Join(root, ".ci", "deps"))
	assert.Regexp(t, `(?m)^zstd=\d+\.\d+\.\d+\b`, deps)
	assert.Contains(t, deps, "pinned_tool zstd $zstd\n")

	w := releaseWorkflow(t)
	build, installs := w.find(t, ".ci/deps release")
	name, step := w.find(t, "setup-micromamba")
	assert.Equal(t, build, name)
	assert.Less(t, step, installs)
}
