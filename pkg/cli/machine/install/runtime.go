package install

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/layout"
)

// RuntimeVersion returns the version of the installed sidecar, or "n/a" if it is not
// installed, does not run, or can be replaced by other users.
func RuntimeVersion(ctx context.Context, l layout.Layout, env []string) string {
	out, err := ask(ctx, l, env, "--version")
	if err != nil {
		return "n/a"
	}
	return out
}

// RuntimeBuildInfo returns a few lines with the version and the git commit of the installed
// sidecar. Other sidecars may print only their version.
func RuntimeBuildInfo(ctx context.Context, l layout.Layout, env []string) string {
	out, err := ask(ctx, l, env, "--build-info")
	if err != nil {
		return RuntimeVersion(ctx, l, env)
	}
	return out
}

func ask(ctx context.Context, l layout.Layout, env []string, flag string) (string, error) {
	l = withPrograms(l)
	if l == (layout.Layout{}) { // its paths would be relative to the current directory
		return "", errors.New("no directory for the runtime")
	}
	if err := l.CheckOwner(); err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second) // a busy machine loads a large program slowly
	defer cancel()
	cmd := exec.CommandContext(ctx, l.Daprd(), flag)
	cmd.Env = env
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w", l.Daprd(), flag, err)
	}
	return strings.TrimSpace(string(out)), nil
}
