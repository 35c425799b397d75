package release

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// backupCluster is a fakeCluster with the CronJob of the backups, whose pods start at once.
type backupCluster struct {
	*fakeCluster
	// exitCode is that of a pod that saves. jobs has those that were created.
	exitCode int32
	jobs     []*batchv1.Job
	// restore stands for the command in the pod.
	restore func(kubernetes.Command) error
}

func newBackupCluster(t *testing.T) *backupCluster {
	t.Helper()
	c := &backupCluster{fakeCluster: newFakeCluster(t)}
	c.objects.PrependReactor("create", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
		pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: inject.ContainerName}}}}
		pod.Annotations = map[string]string{inject.RuntimeAnnotation: `{"image": "dapr:1"}`}
		return true, pod, nil
	})
	c.objects.PrependReactor("create", "jobs", func(action clienttesting.Action) (bool, runtime.Object, error) {
		job := action.(clienttesting.CreateAction).GetObject().(*batchv1.Job)
		c.start(job)
		return true, job, c.objects.Tracker().Add(job)
	})
	cron := &batchv1.CronJob{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "shop-backup", UID: "cron"}}
	cron.Spec.JobTemplate.Labels = map[string]string{instanceLabel: "shop", "app.kubernetes.io/component": "backup"}
	cron.Spec.JobTemplate.Spec.Template.Spec.Containers = []corev1.Container{{Name: projectchart.BackupContainer, Command: []string{"/controlplane", "backup"}}}
	require.NoError(t, c.objects.Tracker().Add(cron))
	return c
}

func (c *backupCluster) start(job *batchv1.Job) {
	c.jobs = append(c.jobs, job)
	job.Namespace = "shop"
	job.Name = fmt.Sprint(job.GenerateName, len(c.jobs))
	job.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"job": job.Name}}
	state := corev1.ContainerState{Running: &corev1.ContainerStateRunning{}}
	if job.Spec.Template.Spec.Containers[0].Args[0] == backupapi.Save {
		state = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: c.exitCode}}
	}
	if state.Terminated != nil && c.exitCode == 0 {
		job.Status.Conditions = []batchv1.JobCondition{{Type: batchv1.JobComplete, Status: corev1.ConditionTrue}}
	}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: job.Name, Labels: job.Spec.Selector.MatchLabels}, Spec: job.Spec.Template.Spec}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: projectchart.BackupContainer, State: state}}
	require.NoError(c.t, c.objects.Tracker().Add(pod))
}

func (c *backupCluster) Exec(_ context.Context, command kubernetes.Command) error {
	return c.restore(command)
}

func (c *backupCluster) values() projectchart.Values {
	values, err := c.command().CurrentValues(c.t.Context())
	require.NoError(c.t, err)
	return *values
}

// save returns a backup of the release that runs.
func (c *backupCluster) save(secrets string) *backupapi.File {
	var file bytes.Buffer
	values, err := yaml.Marshal(c.values())
	require.NoError(c.t, err)
	w := backupapi.NewWriter(&file, "shop", "shop", time.Now())
	for name, content := range map[string][]byte{backupapi.ValuesPart: values, backupapi.SecretsPart: []byte(secrets)} {
		part, _ := w.Add(name)
		part.Write(content)
	}
	require.NoError(c.t, w.Close())
	f, err := backupapi.Open(bytes.NewReader(file.Bytes()), int64(file.Len()))
	require.NoError(c.t, err)
	return f
}

func (c *backupCluster) run(f *backupapi.File) error {
	backup, err := plan.ReadBackup(f, "shop")
	require.NoError(c.t, err)
	d := c.command()
	d.executor = c
	d.Facts, err = backup.Facts(projectchart.Overrides{}, nil)
	require.NoError(c.t, err)
	d.Project = d.Facts.Project
	return Restoration{Deployment: d, File: f, Backup: backup, Content: f.Content()}.Run(c.t.Context())
}

func TestNoAppStartsUntilARestoreHasFinished(t *testing.T) {
	c := newBackupCluster(t)
	registry := newRegistry(t)
	first, second := pushImage(t, registry, "1"), pushImage(t, registry, "2")
	c.deploy(first, "a")
	f := c.save(`{"shop-env-orders": {"KEY": "c2F2ZWQ="}, "shop-passwords": {"postgres": "c2F2ZWQ="}, "foreign": {}}`)
	c.deploy(second, "b")

	c.declines = true
	require.ErrorIs(t, c.run(f), errDeclined)
	require.Len(t, c.Releases, 2)
	c.declines = false

	for want, failure := range map[string]error{"the disk is full": errors.New("the disk is full"), "has ended": nil} {
		c.restore = func(kubernetes.Command) error { return failure }
		require.ErrorContains(t, c.run(f), want)
		require.True(t, c.values().IsStopped())
	}
	_, err := c.ofTree("b", "images.shop="+second).Run(t.Context())
	require.ErrorContains(t, err, "a restore has not finished")
	_, err = c.command().BackUp(t.Context(), backupapi.Manual)
	require.ErrorContains(t, err, "a restore is unfinished")

	c.restore = func(command kubernetes.Command) error {
		assert.Equal(t, []string{"/controlplane", "backup", backupapi.Restore, "{}"}, command.Args)
		assert.True(t, c.values().IsStopped())
		sent, _ := io.ReadAll(command.In)
		_, err := backupapi.Open(bytes.NewReader(sent), int64(len(sent)))
		fmt.Fprint(command.Out, "Restoring the events\nResto")
		fmt.Fprint(command.Out, "red\n")
		return err
	}
	require.NoError(t, c.run(f))
	assert.Contains(t, c.screen.String(), "Restoring the events")
	values := c.values()
	assert.False(t, values.IsStopped() || values.Backup.Restoring)
	assert.Equal(t, first, values.ImageOf("orders"))
	assert.Equal(t, []projectchart.SecretKey{{Key: "KEY", AppID: "orders"}}, values.Backup.Secrets)
	secrets, err := c.objects.CoreV1().Secrets("shop").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	for _, secret := range secrets.Items {
		assert.NotEqual(t, "foreign", secret.Name)
		assert.NotEqual(t, "saved", string(secret.Data["postgres"]))
	}
	left, err := c.objects.BatchV1().Jobs("shop").List(t.Context(), metav1.ListOptions{})
	require.NoError(t, err)
	assert.Empty(t, left.Items)
}

func TestTheMigrationsNeedTheirBackup(t *testing.T) {
	c := newBackupCluster(t)
	c.deploy(pushImage(t, newRegistry(t), "1"), "a")
	current := c.Releases[0]
	require.NoError(t, c.command().backUpBeforeMigrations(t.Context(), nil))
	require.Empty(t, c.jobs, "a first deployment has no data")

	require.NoError(t, c.command().backUpBeforeMigrations(t.Context(), current))
	assert.EqualValues(t, "cron", metav1.GetControllerOf(c.jobs[0]).UID)
	assert.Contains(t, c.screen.String(), "--backup "+c.jobs[0].Spec.Template.Spec.Containers[0].Args[1])

	failed := &batchv1.Job{Status: batchv1.JobStatus{Conditions: []batchv1.JobCondition{{Type: batchv1.JobFailed, Status: corev1.ConditionTrue}}}}
	failed.Name = "migrate"
	failed.Namespace = "shop"
	failed.Labels, _ = labels.ConvertSelectorToLabelsMap(projectchart.MigrationSelector("shop"))
	require.NoError(t, c.objects.Tracker().Add(failed))
	require.NoError(t, c.command().backUpBeforeMigrations(t.Context(), current))
	assert.Contains(t, c.screen.String(), "-retry.backup", "it displaces no backup from before the first attempt")

	c.exitCode = 1
	d := c.command()
	err := d.backUpBeforeMigrations(t.Context(), current)
	require.ErrorContains(t, err, "fake logs")
	require.ErrorContains(t, err, "--allow-no-backup")
	d.AllowNoBackup = true
	require.NoError(t, d.backUpBeforeMigrations(t.Context(), current))

	require.NoError(t, c.objects.BatchV1().CronJobs("shop").Delete(t.Context(), "shop-backup", metav1.DeleteOptions{}))
	require.NoError(t, c.command().backUpBeforeMigrations(t.Context(), current))
	assert.Contains(t, c.screen.String(), "it has no bundled server")

	current.Values.Put([]any{map[string]any{"kind": "Component"}}, "postgres", "components") // as the previous release has deployed it
	d.AllowNoBackup = false
	require.ErrorContains(t, d.backUpBeforeMigrations(t.Context(), current), "once without a migration")
}
