// Package deploy implements the commands that change a deployed project: "dapr deploy", "dapr promote", "dapr rollback",
// "dapr secrets", "dapr restore" and "dapr undeploy". It also has the part of "dapr backup" that saves a project.
package deploy

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/release"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/printable"
)

// target has the flags of all these commands, which choose a project and its place.
type target struct {
	*cmdutil.Factory

	runFile, namespace string
	// timeout is in seconds.
	timeout int
	yes     bool
}

func (t *target) define(cmd *cobra.Command) { t.defineWith(cmd, "f") }

// defineWith takes the shorthand of --run-file, which may be "".
func (t *target) defineWith(cmd *cobra.Command, shorthand string) {
	flags := cmd.Flags()
	flags.StringVarP(&t.runFile, "run-file", shorthand, "", "Run file of the project, or its directory (default: the nearest dapr.yaml in this directory or above)")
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

// projectName reads only that from the run file, because a mistake in its apps must not keep anybody from what is deployed.
func (t *target) projectName() (string, error) {
	file, err := t.readRunFile()
	if file == nil {
		return "", err
	}
	return mapping.Name(file)
}

// connect returns the release of a project in the chosen cluster.
func (t *target) connect(name string) (*release.Release, error) {
	cluster, err := t.Cluster()
	if err != nil {
		return nil, err
	}
	return &release.Release{Cluster: cluster, Name: name, Namespace: cmp.Or(t.namespace, name), UI: ui{t.Status, t}, Timeout: time.Duration(t.timeout) * time.Second}, nil
}

// open is connect that says what happens where, and checks that the cluster responds.
func (t *target) open(ctx context.Context, name, action string) (*release.Release, error) {
	r, err := t.connect(name)
	if err != nil {
		return nil, err
	}
	t.Status.Info("%s %s in the namespace %s of %s", action, name, r.Namespace, r.Cluster)
	_, err = r.Cluster.ServerVersion(ctx)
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
