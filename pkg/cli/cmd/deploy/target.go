// Package deploy implements "dapr deploy" and "dapr undeploy".
package deploy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/release"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// target has the flags of both commands, which choose a project and its place.
type target struct {
	*cmdutil.Factory

	runFile, namespace string
	// timeout is in seconds.
	timeout int
	yes     bool
}

func (t *target) define(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVarP(&t.runFile, "run-file", "f", "", "Run file of the project, or its directory (default: the nearest dapr.yaml in this directory or above)")
	flags.StringVarP(&t.namespace, "namespace", "n", "", "Namespace of the project (default: its name, or PROJECT-NAME for a new environment)")
	flags.IntVar(&t.timeout, "timeout", 300, "Timeout of each wait for pods, in seconds")
	flags.BoolVarP(&t.yes, "yes", "y", false, "Answer all questions with yes, which waives no safeguard")
	// A variable that is meant for another command must not choose what is changed.
	for _, name := range []string{"run-file", "namespace", "timeout", "yes"} {
		cmdutil.CommandLineOnly(flags, name)
	}
	cmdutil.ClusterFlags(cmd, t.Factory)
}

// readRunFile checks the flags, and reads the file for a cluster.
func (t *target) readRunFile() (*runfile.File, error) {
	if err := cmdutil.CheckTimeout(t.timeout); err != nil {
		return nil, err
	}
	if mistakes := validation.IsDNS1123Label(t.namespace); t.namespace != "" && len(mistakes) > 0 {
		return nil, cmdutil.FlagErrorf("--namespace %q: use up to 63 lowercase letters, digits and inner dashes", t.namespace)
	}
	path := cmp.Or(t.runFile, runfile.Nearest("."))
	if path == "" {
		return nil, cmdutil.FlagErrorf("this directory belongs to no project: name one with --run-file")
	}
	return t.RunFile(path).Read(nil)
}

// open connects to the cluster, and says what happens where.
func (t *target) open(ctx context.Context, name, action string) (*release.Release, error) {
	cluster, err := t.Cluster()
	if err != nil {
		return nil, err
	}
	r := &release.Release{Cluster: cluster, Name: name, Namespace: cmp.Or(t.namespace, name), UI: ui{t.Status, t}, Timeout: time.Duration(t.timeout) * time.Second}
	t.Status.Info("%s %s in the namespace %s of %s", action, name, r.Namespace, cluster)
	_, err = cluster.ServerVersion(ctx)
	return r, err
}

// ui implements release.UI.
type ui struct {
	*cmdutil.Printer
	target *target
}

// Confirm also prints the questions that --yes answers, so that the log of a script has them.
func (u ui) Confirm(question string) (bool, error) {
	streams := u.target.IOStreams
	switch {
	case u.target.yes:
		u.Info("%s Yes (--yes)", question)
		return true, nil
	case !streams.IsStdinTTY():
		return false, fmt.Errorf("there is no terminal to answer this question, so add --yes if you agree: %s", question)
	}
	return cmdutil.Confirm(streams.In, streams.ErrOut, printable.Line(question))
}
