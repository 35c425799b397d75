package deploy

import (
	"path/filepath"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/system/lookpath"
)

// commitOf returns the commit of the repository that has a run file, and whether its working tree has changes. The files of
// the environments do not count, because no image has them. Without Git, a repository or a commit, it returns "".
func commitOf(runFile *runfile.File, env []string) (commit string, isDirty bool) {
	args := []string{"--no-optional-locks", "status", "--porcelain=v2", "--branch", "--untracked-files=normal", "--", ":/"}
	dir := filepath.Dir(runFile.Path)
	for _, own := range environment.Dirs(runFile.Path) {
		relative, _ := filepath.Rel(dir, own) // It is below that directory.
		args = append(args, ":(exclude,literal)"+filepath.ToSlash(relative))
	}
	output, err := lookpath.Command(dir, env, "git", args...).Output()
	if err != nil {
		return "", false
	}
	for line := range strings.Lines(string(output)) {
		if id, isCommit := strings.CutPrefix(line, "# branch.oid "); isCommit {
			commit = strings.TrimSpace(id)
		}
		isDirty = isDirty || !strings.HasPrefix(line, "#")
	}
	if commit == "(initial)" {
		return "", false
	}
	return commit, isDirty
}
