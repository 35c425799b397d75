package run

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

const (
	readyTimeout  = time.Minute     // for the pod of one app
	deleteTimeout = 2 * time.Minute // for all apps
	outageTimeout = time.Minute     // for an API server that does not respond while the apps run
	pollInterval  = time.Second
	// configuration is the name of the Configuration that sidecars use if it exists.
	configuration = "appconfig"
)

// clusterApps runs the apps of a run file in a cluster.
type clusterApps struct {
	opts    *runOptions
	cluster *kubernetes.Client
	apps    []runfile.App
	objects []*unstructured.Unstructured // created in the cluster

	mu sync.Mutex // held while a line is printed
}

// chooseNamespace sets the namespace of a run with --kubernetes. A value from the environment or the configuration file
// may be meant for other commands, such as the control plane's namespace for "dapr init", so it deploys nothing there.
func (opts *runOptions) chooseNamespace(flag *pflag.Flag) error {
	opts.namespace = runfile.Namespace
	switch given := flag.Value.String(); {
	case !opts.kubernetes || !flag.Changed || given == runfile.Namespace:
	case !cmdutil.Typed(flag):
		opts.warnings = append(opts.warnings, fmt.Sprintf("The apps run in the namespace %s. To run them in %s, add --namespace to the command line", runfile.Namespace, given))
	case len(validation.IsDNS1123Label(given)) > 0:
		return cmdutil.FlagErrorf("--namespace %q is not a valid name: use at most 63 lower-case letters, digits and dashes", given)
	default:
		opts.namespace = given
	}
	return nil
}

func clusterRun(ctx context.Context, opts *runOptions) (err error) {
	file, err := opts.readRunFile(nil)
	if err != nil {
		return err
	}
	if _, replicated := file.WithoutReplicas(); len(replicated) > 0 {
		return fmt.Errorf(`the run file lists %s several times, which works only on this machine: keep one entry, and add pods with "kubectl scale"`, replicated[0])
	}
	for _, app := range file.Apps {
		if app.Database != "" && environ.Get(app.Env, runner.DatabaseVariable) == "" {
			return fmt.Errorf(`the app %s needs a database, which only "dapr deploy" creates in a cluster: use that, or give the app %s under env`, app.AppID, runner.DatabaseVariable)
		}
	}
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	if _, err := cluster.ServerVersion(ctx); err != nil {
		return err
	}
	opts.Status.Info(`These apps run until you stop this command. To build and install them for good: dapr deploy -f %s`, opts.runFile)
	c := &clusterApps{opts: opts, cluster: cluster, apps: file.Apps}
	manifests, err := c.manifests(ctx)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.delete(context.WithoutCancel(ctx))) }()
	pods, err := c.start(ctx, manifests)
	if err == nil {
		opts.Status.Success("You're up and running! App logs will appear here. Ctrl-C stops the apps.")
		err = c.show(ctx, pods)
	}
	if ctx.Err() != nil {
		return nil // the user stopped the apps
	}
	return err
}

// manifests writes the Kubernetes manifests of all apps and returns their objects.
func (c *clusterApps) manifests(ctx context.Context) ([][]*unstructured.Unstructured, error) {
	configurations, err := c.cluster.Resources(ctx, kubernetes.Configurations, c.opts.namespace)
	if err != nil {
		return nil, err
	}
	config := ""
	if slices.ContainsFunc(configurations, func(r kubernetes.Resource) bool { return r.Name == configuration }) {
		config = configuration
	}
	var all [][]*unstructured.Unstructured
	for i, app := range c.apps {
		app.ClusterNamespace = c.opts.namespace
		if app.FreeAppPort {
			c.opts.Status.Warning(`The app %s gets no calls or events, because it has "appPort: 0": write the port of its image, or use "dapr deploy"`, app.AppID)
		}
		objects, err := app.WriteManifests(config)
		if err != nil {
			return nil, fmt.Errorf("run file %s: apps[%d].%w", c.opts.runFile, i, err)
		}
		all = append(all, objects)
	}
	return all, nil
}

// start creates the apps one after the other, and waits until each has a ready pod.
func (c *clusterApps) start(ctx context.Context, manifests [][]*unstructured.Unstructured) ([]kubernetes.App, error) {
	var pods []kubernetes.App
	for i, app := range c.apps {
		c.objects = append(c.objects, manifests[i]...) // before Apply, which may fail halfway
		switch err := c.cluster.Apply(ctx, manifests[i]); {
		case isMissingNamespace(err):
			return nil, fmt.Errorf("there is no namespace %s: create it with \"kubectl create namespace %[1]s\"", c.opts.namespace)
		case err != nil:
			return nil, fmt.Errorf("start the app %s: %w", app.AppID, err)
		}
		pod, err := c.await(ctx, app)
		if err != nil {
			return nil, fmt.Errorf("start the app %s: %w", app.AppID, err)
		}
		pods = append(pods, pod)
	}
	return pods, nil
}

func isMissingNamespace(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && apierrors.IsNotFound(err) && status.ErrStatus.Details != nil && status.ErrStatus.Details.Kind == "namespaces"
}

func (c *clusterApps) await(ctx context.Context, app runfile.App) (kubernetes.App, error) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	var pullErr error
	err := c.cluster.WaitReady(ctx, c.opts.namespace, "app="+app.AppID, kubernetes.Progress{
		Begin: func(w kubernetes.Workload) func(error) { return c.opts.Status.Spin("Starting " + w.Name) },
		Problem: func(t kubernetes.Problem) {
			if t.PullFailed() && c.isCurrent(ctx, app, t) {
				pullErr = errors.New(t.String() + c.pullAdvice(app, t))
				cancel()
				return
			}
			c.opts.Status.Warning("%s", t)
		},
	})
	if err != nil {
		return kubernetes.App{}, cmp.Or(pullErr, err)
	}
	pod, err := c.cluster.FindApp(ctx, c.opts.namespace, app.AppID, "")
	if err != nil {
		return pod, fmt.Errorf("%w; check the control plane with \"dapr status -k\"", err)
	}
	return pod, nil
}

// isCurrent reports whether a failed pull is in a pod of this run. A pod of an earlier run may have another image, and
// is about to be replaced.
func (c *clusterApps) isCurrent(ctx context.Context, app runfile.App, t kubernetes.Problem) bool {
	if t.Image == app.Image {
		return true
	}
	pod, err := c.cluster.Clientset.CoreV1().Pods(c.opts.namespace).Get(ctx, t.Pod, metav1.GetOptions{})
	return err == nil && slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool { return c.Image == app.Image })
}

// pullAdvice returns advice to append to the message about a failed image pull, or "" if the message is enough.
func (c *clusterApps) pullAdvice(app runfile.App, t kubernetes.Problem) string {
	switch {
	case t.Reason == "ErrImageNeverPull", t.Reason == "InvalidImageName":
		return ""
	case t.PullDenied():
		return fmt.Sprintf("; if the image exists, create a pull Secret for its registry in the namespace %s, "+
			"and name it in the service account \"default\" or in the chart's global.imagePullSecrets", c.opts.namespace)
	case t.Image == app.Image:
		return "; check containerImage, and push the image to a registry that the nodes reach"
	}
	return "; it is not the app's image, so check the installation with \"dapr doctor -k\""
}

// show prints the logs of the apps until ctx ends or no pod is left.
func (c *clusterApps) show(ctx context.Context, pods []kubernetes.App) error {
	group, ctx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(ctx)
	for _, pod := range pods {
		group.Go(func() error { return c.follow(ctx, pod) })
	}
	group.Go(func() error {
		defer stop()
		return c.untilGone(ctx)
	})
	return group.Wait()
}

// follow prints the log of a pod until it ends or ctx does.
func (c *clusterApps) follow(ctx context.Context, pod kubernetes.App) error {
	out, in := io.Pipe()
	var group errgroup.Group
	group.Go(func() error {
		defer in.Close()
		for o := (kubernetes.LogOptions{Follow: true, Tail: -1}); ; o.Since = time.Now() {
			err := c.cluster.Logs(ctx, pod, pod.ID, in, o)
			if err == nil || apierrors.IsNotFound(err) || !backoff.Sleep(ctx, pollInterval) {
				return nil // the container has exited, or the apps were stopped
			}
			c.opts.Status.Warning("%v; trying again", err)
		}
	})
	prefix := "== APP - " + pod.ID + " == "
	if c.opts.rawApp {
		prefix = ""
	}
	for lines := bufio.NewReader(out); ; {
		line, err := lines.ReadString('\n')
		if line != "" {
			c.mu.Lock()
			fmt.Fprint(c.opts.IOStreams.Out, prefix+line)
			c.mu.Unlock()
		}
		if err != nil { // the log has ended
			return group.Wait()
		}
	}
}

func (c *clusterApps) untilGone(ctx context.Context) error {
	for lastResponse := time.Now(); backoff.Sleep(ctx, pollInterval); {
		pods, err := c.cluster.Apps(ctx, c.opts.namespace)
		if err != nil {
			if ctx.Err() == nil && time.Since(lastResponse) > outageTimeout {
				return err
			}
			continue // the API server may only be restarting
		}
		lastResponse = time.Now()
		ours := slices.ContainsFunc(pods, func(pod kubernetes.App) bool {
			return slices.ContainsFunc(c.apps, func(app runfile.App) bool { return app.AppID == pod.ID })
		})
		if !ours {
			return nil
		}
	}
	return nil
}

func (c *clusterApps) delete(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, deleteTimeout)
	defer cancel()
	done := c.opts.Status.Spin("Stopping the apps")
	_, err := c.cluster.Delete(ctx, c.objects)
	done(err)
	if err != nil {
		return fmt.Errorf("%w; to try again: dapr stop -k -f %s -n %s", err, c.opts.runFile, c.opts.namespace)
	}
	return nil
}
