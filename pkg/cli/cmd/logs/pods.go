package logs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/monitor/logsearch"
)

// showsPods reports whether apps in a cluster get the logs of all their pods. Otherwise they get that of one sidecar
// without prefixes, which scripts for Dapr's CLI expect.
func (opts *logsOptions) showsPods(found *kubernetes.AppLogs) bool {
	asksForApp := opts.sourceIsGiven && opts.source != "sidecar"
	canShowApp := asksForApp && len(found.Pods()) > 0
	return found.IsOfProject() || canShowApp
}

// showPods prints the lines of the apps and of their sidecars.
func (opts *logsOptions) showPods(ctx context.Context, found *kubernetes.AppLogs) error {
	if pods := found.Pods(); opts.pod != "" && !slices.Contains(pods, opts.pod) {
		return fmt.Errorf("the app %q has no pod %q in the namespace %s; it has %s", opts.logs.AppID, opts.pod, opts.namespace, strings.Join(pods, ", "))
	}
	found.Pod = opts.pod
	found.NoApp = opts.source == "sidecar"
	found.NoSidecar = opts.source == "app"
	found.Tail = opts.logs.Tail

	past, unread := found.Past(ctx)
	for _, line := range past {
		if err := opts.printPodLine(line); err != nil {
			return err
		}
	}
	for _, note := range found.Notes() {
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Info, "%s", note)
	}
	if !opts.logs.Follow {
		return unread
	}

	following, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var printing sync.Mutex
	err := found.Follow(following, func(line kubernetes.LogLine) {
		printing.Lock()
		defer printing.Unlock()
		if err := opts.printPodLine(line); err != nil {
			stop(err)
		}
	}, func(err error) {
		printing.Lock()
		defer printing.Unlock()
		opts.Status.Linef(opts.IOStreams.ErrOut, cmdutil.Warning, "%v", err)
	})
	if ctx.Err() != nil {
		return nil
	}
	return errors.Join(err, context.Cause(following))
}

// printPodLine prints a line as those of this machine, after the name of its pod.
func (opts *logsOptions) printPodLine(line kubernetes.LogLine) error {
	source := "app"
	if line.OfSidecar {
		source = "sidecar"
	}
	if opts.json != nil {
		return opts.json.encode(logsearch.Entry{App: line.App, Source: source, Pod: line.Pod, Time: line.Time}, line.Text)
	}
	text := line.Prefixed() + "\n"
	if opts.IOStreams.IsStdoutTTY() {
		text = logsearch.Shorten(text)
	}
	_, err := fmt.Fprint(opts.IOStreams.Out, line.Pod+": "+text)
	return err
}
