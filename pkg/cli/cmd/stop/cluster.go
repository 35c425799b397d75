package stop

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/text/textfile"
)

// stopTimeout is the time limit for one app. By default, Kubernetes gives a pod 30
// seconds to end.
const stopTimeout = 2 * time.Minute

func clusterRun(ctx context.Context, opts *stopOptions) error {
	file, err := opts.RunFile(opts.runFile).Read(nil)
	if err != nil {
		return err
	}
	cluster, err := opts.Cluster()
	if err != nil {
		return err
	}
	if _, err := cluster.ServerVersion(ctx); err != nil {
		return err
	}
	apps, _ := file.WithoutReplicas()
	for _, app := range apps {
		if opts.namespace.Only {
			app.ClusterNamespace = opts.namespace.Name
		}
		deleted, err := stopApp(ctx, cluster, app)
		for _, name := range deleted {
			opts.info("%s: deleted the %s", app.AppID, name)
		}
		if err != nil {
			opts.Status.Failure("failed to stop app id %s: %v", app.AppID, err)
			continue
		}
		if len(deleted) == 0 {
			opts.info("%s: not found in %s", app.AppID, cluster)
		}
		opts.noteStopped(app.AppID)
	}
	return nil
}

// stopApp deletes the objects in the app's manifests, and returns their names.
func stopApp(ctx context.Context, cluster *kubernetes.Client, app runfile.App) ([]string, error) {
	objects, err := readManifests(app.Manifests())
	if err != nil {
		return nil, err
	}
	for _, o := range objects {
		o.SetNamespace(cmp.Or(app.ClusterNamespace, o.GetNamespace(), runfile.Namespace))
	}
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	return cluster.Delete(ctx, objects)
}

// readManifests returns the objects in those of the files that exist. It is an error
// if none exists.
func readManifests(files []string) ([]*unstructured.Unstructured, error) {
	var all []*unstructured.Unstructured
	found := false
	for _, file := range files {
		text, err := textfile.Read(file)
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return nil, err
		}
		found = true
		objects, err := kubernetes.DecodeObjects(text)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		for i, o := range objects {
			if o.GetAPIVersion() == "" || o.GetKind() == "" || o.GetName() == "" {
				return nil, fmt.Errorf("%s, document %d: apiVersion, kind or metadata.name is missing", file, i+1)
			}
		}
		all = append(all, objects...)
	}
	if !found {
		return nil, fmt.Errorf("no manifest found: neither %s exists", strings.Join(files, " nor "))
	}
	return all, nil
}
