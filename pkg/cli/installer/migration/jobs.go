package migration

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/cli/client/schedules"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/protocol/reservedactor"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

const (
	etcdPort = 2379
	// fence keeps sidecars from Dapr's scheduler. Its etcd goes on working.
	fence = "--listen-address=127.0.0.1"
)

func ownEtcd(v helm.Values) bool { return isSetTo(v, false, "dapr_scheduler", "etcdEmbed") }

func inMemory(v helm.Values) bool {
	return !ownEtcd(v) && isSetTo(v, true, "dapr_scheduler", "cluster", "inMemoryStorage")
}

// daprsScheduler returns the StatefulSet, or nil if Dapr has no scheduler.
func (m *Migration) daprsScheduler(ctx context.Context) (*appsv1.StatefulSet, error) {
	set, err := m.cluster.Clientset.AppsV1().StatefulSets(m.Namespace).Get(ctx, kubernetes.Scheduler, metav1.GetOptions{})
	if err != nil {
		return nil, gone(err)
	}
	return set, nil
}

func (m *Migration) podsOf(ctx context.Context, statefulSet string) ([]corev1.Pod, error) {
	pods, err := m.cluster.Clientset.CoreV1().Pods(m.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "app=" + statefulSet})
	if err != nil {
		return nil, fmt.Errorf("list the pods of %s: %w", statefulSet, err)
	}
	return pods.Items, nil
}

// readJobs returns an export of Dapr's scheduler, whose chart has the given values.
func (m *Migration) readJobs(ctx context.Context, v helm.Values) ([]byte, error) {
	if ownEtcd(v) {
		if m.Etcd == "" {
			return nil, errors.New("the jobs are in your own etcd; make it reachable from this machine, and pass its address with --etcd-endpoint HOST:PORT")
		}
		dial := func(ctx context.Context) (net.Conn, error) { return deadpeer.Dial(ctx, "tcp", m.Etcd) }
		return (&etcd{dial: dial, user: v.Text("dapr_scheduler", "etcdClientUsername"), password: v.Text("dapr_scheduler", "etcdClientPassword")}).export(ctx)
	}
	pods, err := m.podsOf(ctx, kubernetes.Scheduler)
	if err != nil {
		return nil, err
	}
	err = errors.New("no pod of Dapr's scheduler runs")
	for i := range pods {
		if pods[i].Status.Phase != corev1.PodRunning {
			continue
		}
		// Any member will do, because it responds only with a majority.
		forward := portforward.New(m.cluster.Config(), m.Namespace, pods[i].Name)
		var export []byte
		export, err = (&etcd{dial: forward.To(etcdPort)}).export(ctx)
		forward.Close()
		if err == nil {
			return export, nil
		}
	}
	return nil, err
}

// parseJobs leaves out the reminders of Dapr's workflow engine, which mean nothing to ours. It returns the apps that have
// some, as NAMESPACE/ID.
func parseJobs(export []byte) (jobs schedules.Backup, withWorkflows []string, err error) {
	if jobs, err = schedules.Read(bytes.NewReader(export)); err != nil {
		return jobs, nil, err
	}
	jobs.Records = slices.DeleteFunc(jobs.Records, func(r schedulerapi.Record) bool {
		app, kind, ofEngine := reservedactor.Split(r.Key.Namespace, r.Key.ActorType)
		if ofEngine && kind != reservedactor.Retentioner {
			withWorkflows = append(withWorkflows, r.Key.Namespace+"/"+app)
		}
		return ofEngine
	})
	slices.Sort(withWorkflows)
	return jobs, slices.Compact(withWorkflows), nil
}

func (m *Migration) exportJobs(ctx context.Context) error {
	set, err := m.daprsScheduler(ctx)
	if set == nil {
		return err
	}
	values, err := m.readValues(daprsValuesFile)
	if err != nil {
		return err
	}
	if !inMemory(values) { // the restart would delete the jobs
		if err := m.fence(ctx, set); err != nil {
			return err
		}
	}
	var export []byte
	err = until(ctx, func(ctx context.Context) error {
		export, err = m.readJobs(ctx, values)
		return err
	})
	if err != nil {
		return err
	}
	jobs, withWorkflows, err := parseJobs(export)
	if err != nil {
		return err
	}
	m.record.Apps, m.record.Jobs = markWorkflows(m.record.Apps, withWorkflows), digest(export)
	m.report.Info("Saving %d jobs and reminders", len(jobs.Records))
	return m.write(jobsFile, export)
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

// fence restarts Dapr's scheduler without its port for sidecars. When it returns, no job can change any more.
func (m *Migration) fence(ctx context.Context, set *appsv1.StatefulSet) error {
	isScheduler := func(c corev1.Container) bool { return c.Name == kubernetes.Scheduler }
	fenced := func(pod corev1.PodSpec) bool {
		return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return slices.Contains(c.Args, fence) })
	}
	if spec := set.Spec.Template.Spec; !fenced(spec) {
		patch := fmt.Appendf(nil, `[{"op":"add","path":"/spec/template/spec/containers/%d/args/-","value":%q}]`, slices.IndexFunc(spec.Containers, isScheduler), fence)
		if _, err := m.cluster.Clientset.AppsV1().StatefulSets(m.Namespace).Patch(ctx, set.Name, types.JSONPatchType, patch, metav1.PatchOptions{}); err != nil {
			return fmt.Errorf("change the StatefulSet %s: %w", set.Name, err)
		}
	}
	return until(ctx, func(ctx context.Context) error {
		if set, err := m.daprsScheduler(ctx); set == nil || set.Status.ObservedGeneration < set.Generation {
			return errors.Join(errors.New("the controller has not seen the changed StatefulSet"), err)
		}
		pods, err := m.podsOf(ctx, kubernetes.Scheduler)
		if err != nil {
			return err
		}
		// A rolling update would take three times as long, and serve only some of the jobs meanwhile.
		return m.deletePods(ctx, slices.DeleteFunc(pods, func(p corev1.Pod) bool { return fenced(p.Spec) }), new(int64(stopSeconds)))
	})
}

func (m *Migration) importJobs(ctx context.Context) error {
	if m.record.Jobs == "" {
		return nil
	}
	export, err := os.ReadFile(m.path(jobsFile))
	if err != nil {
		return lostFile(err)
	}
	if digest(export) != m.record.Jobs {
		return lostFile(fmt.Errorf("%s is not the file that this migration has saved", m.path(jobsFile)))
	}
	jobs, _, err := parseJobs(export)
	if err != nil || len(jobs.Records)+len(jobs.Unreadable) == 0 {
		return err
	}
	var done schedules.Imported
	err = until(ctx, func(ctx context.Context) error {
		conn, stop, err := m.cluster.Scheduler(ctx, m.Namespace)
		if err != nil {
			return err
		}
		defer stop()
		// No sidecar has changed a job yet, so one that exists is from an earlier attempt.
		done, err = schedules.New(conn).Import(ctx, jobs, false)
		return err
	})
	if err != nil {
		return err
	}
	for _, refused := range done.Refused {
		m.report.Warning("Not imported: %v", refused)
	}
	if len(done.Refused) > 0 && !m.Force {
		return fmt.Errorf("%s could not be imported; to go on without, add --force", quantity.Count(len(done.Refused), "job"))
	}
	m.report.Info("Imported %d, and left out %d that had no firing left", done.Imported+done.Existing, done.Finished)
	return nil
}

// open lets the sidecars reach the scheduler, and the controllers create pods.
func (m *Migration) open(ctx context.Context) error {
	if err := installation.OpenScheduler(ctx, m.cluster.Clientset, m.Namespace); err != nil {
		return err
	}
	return m.admitPods(ctx)
}
