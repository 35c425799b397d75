package clusterbackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"google.golang.org/grpc"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	clientset "k8s.io/client-go/kubernetes"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// Cluster is the namespace of a control plane.
type Cluster struct {
	API       clientset.Interface
	Namespace string
	// Scheduler connects to the admin service of a namespace's scheduler, until stop is called.
	Scheduler func(ctx context.Context, namespace string) (conn *grpc.ClientConn, stop func(), err error)
}

// In returns a namespace of a cluster. It sends no request.
func In(client *kubernetes.Client, namespace string) Cluster {
	return Cluster{API: client.Clientset, Namespace: namespace, Scheduler: client.Scheduler}
}

// Collect reads all but the jobs. r is the namespace's release, or nil. missing names the Secrets and ConfigMaps that its pods
// refer to, and that do not exist. Collect refuses a control plane that is changing, whose backup could replace a good one.
func (c Cluster) Collect(ctx context.Context, r *helm.Release, now time.Time) (h *Header, missing []string, err error) {
	if r == nil {
		return nil, nil, fmt.Errorf(`the namespace %s has no Helm release %q; if another tool has installed the control plane, `+
			`save the Secret %s and the file of "dapr scheduler export -k"`, c.Namespace, release, installation.TrustBundle)
	}
	if r.Status != helm.Deployed || r.Values.Text("dapr_scheduler", "moveJobsTo") != "" {
		return nil, nil, fmt.Errorf(`the upgrade to revision %d has failed or is not finished; see "dapr doctor -k"`, r.Revision)
	}
	secret, err := c.readAuthority(ctx)
	if err != nil {
		return nil, nil, err
	}
	if recordIn(secret).Restoring {
		return nil, nil, errors.New(`a restore is not finished; repeat "dapr init -k --from-backup FILE"`)
	}
	objects, err := kubernetes.DecodeObjects([]byte(r.Manifest))
	if err != nil {
		return nil, nil, fmt.Errorf("manifest of revision %d: %w", r.Revision, err)
	}
	hasScheduler := slices.ContainsFunc(objects, func(o *unstructured.Unstructured) bool {
		return o.GetKind() == "StatefulSet" && o.GetName() == kubernetes.Scheduler
	})
	h = &Header{
		formatID: formatID{format, formatVersion}, Created: now.UTC().Truncate(time.Second),
		Namespace: c.Namespace, Runtime: r.Version, Values: portable(r.Values), Authority: savedAuthority(secret),
		HasJobs: hasScheduler,
	}
	if part := h.bundle().Missing(); part != "" {
		return nil, nil, fmt.Errorf(`the Secret %s has no %s yet; check dapr-sentry with "dapr status -k"`, installation.TrustBundle, part)
	}
	known, err := c.schedulerRecord(ctx)
	if err != nil {
		return nil, nil, err
	}
	h.SchedulerData = known[schedulerapi.CreatedKey]
	missing, err = c.addReferenced(ctx, h, objects)
	return h, missing, err
}

// portable leaves out the values that no upgrade carries over either.
func portable(v helm.Values) helm.Values {
	v = v.Clone()
	v.Remove("global", "tag")
	v.Remove("global", "scheduler", "awaitsStorage")
	v.Remove("dapr_sentry", "tls", "root")
	v.Remove("dapr_sentry", "tls", "issuer")
	return v
}

// schedulerRecord returns what the scheduler has published about its data, by the keys of schedulerapi.RecoveryConfigMap.
func (c Cluster) schedulerRecord(ctx context.Context) (map[string]string, error) {
	known, err := c.API.CoreV1().ConfigMaps(c.Namespace).Get(ctx, schedulerapi.RecoveryConfigMap, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the ConfigMap %s: %w", schedulerapi.RecoveryConfigMap, err)
	}
	return known.Data, nil
}

// Save writes the file for a header of Collect, and returns the number of its jobs.
func (c Cluster) Save(ctx context.Context, h *Header, w io.Writer) (jobs int, _ error) {
	err := h.write(w, func(w io.Writer) error {
		conn, stop, err := c.Scheduler(ctx, c.Namespace)
		if err != nil {
			return err
		}
		defer stop()
		jobs, err = schedules.New(conn).Export(ctx, w)
		return err
	})
	return jobs, err
}
