package lint

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/cmd/deploy"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/environment"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/lint"
	"github.com/hyperdapr/dapr/pkg/resource"
)

// checkEnvironments adds what would keep a deployment from each environment whose files were read, or from that of -e.
func (opts *lintOptions) checkEnvironments(ctx context.Context, result *lint.Result) {
	if e := opts.Environment; e != nil {
		result.Mistakes = slices.DeleteFunc(result.Mistakes, func(m *resource.Error) bool {
			path, _ := filepath.Abs(m.File) // Without a working directory, no file could be read.
			return !slices.Contains([]string{"", e.Dir}, environment.DirOf(path))
		})
		opts.checkEnvironment(ctx, result, e)
		return
	}
	for _, found := range result.Environments {
		file, _ := opts.RunFile(found.RunFile).Read(nil)
		if file == nil {
			continue // The check of the run file reports why.
		}
		project, _ := mapping.Name(file) // Only the standard input has no name.
		e, err := environment.Load(file.Path, project, filepath.Base(found.Dir))
		if err != nil {
			result.AddOfEnvironment(found.Dir, err)
			continue
		}
		opts.checkEnvironment(ctx, result, e)
	}
}

func (opts *lintOptions) checkEnvironment(ctx context.Context, result *lint.Result, e *environment.Environment) {
	for _, obstacle := range deploy.Obstacles(ctx, opts.Factory, e) {
		isReported := slices.ContainsFunc(result.Mistakes, func(m *resource.Error) bool {
			isError := !m.Harmless || m.Meant != ""
			return isError && m.Line > 0 && strings.Contains(obstacle, m.Message)
		})
		if !isReported {
			result.AddOfEnvironment(e.Dir, errors.New(obstacle))
		}
	}
}
