package release

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/protocol/backupapi"
)

// Restoration is a deployment that replaces the project's data with that of a backup. Its Facts are those of the saved
// release, or those of a Promotion of its images.
type Restoration struct {
	*Deployment
	File   *backupapi.File
	Backup *plan.Backup
	// Content is that of the File. It is read once.
	Content io.Reader
	// KeptName is that of a backup which the cluster keeps, or "" for a file.
	KeptName string
	// Agreed, which may be nil, is called once the user has agreed, and before anything changes.
	Agreed func() error
}

// Run asks first, and then makes three revisions: one in which no app can start, one that records that the data is
// complete, and one that starts the apps. After a failure or a kill in the first, other deployments are refused.
func (r Restoration) Run(ctx context.Context) error {
	d := r.Deployment
	startsApps := !d.Facts.NoStart
	restore := &plan.Restore{Backup: r.Backup, IsLoading: true, AllowsMissing: d.AllowMissing || !startsApps, KeptName: r.KeptName}
	d.Facts.Restore = restore
	d.Facts.NoStart = true
	// The backup has the schema and the workflows of its own code.
	d.SkipCheck = true
	d.SkipMigrations = true
	d.isStored = d.Facts.Promotion == nil
	d.description = "Restore of " + r.Backup.Created.Format(time.RFC3339)
	d.Facts.Provenance.Action = projectchart.Restore
	if err := r.readSavedSecrets(); err != nil {
		return err
	}
	if err := d.requirePermissions(ctx, nil, backupPermissions...); err != nil {
		return err
	}
	if _, err := d.preflight(ctx); err != nil {
		return err
	}
	crashing, err := r.crashingServers(ctx)
	if err != nil {
		return err
	}
	if err := d.confirm("%s", r.question(crashing)); err != nil {
		return err
	}
	if r.Agreed != nil {
		if err := r.Agreed(); err != nil {
			return err
		}
	}
	if _, err := d.Cluster.EnsureNamespace(ctx, d.Namespace); err != nil {
		return err
	}
	return d.withLock(ctx, func(ctx context.Context, l *lock) error {
		if err := r.addSavedSecrets(ctx); err != nil {
			return err
		}
		for _, server := range crashing {
			if err := r.step("Deleting the volume of "+server, func() error { return r.deleteServer(ctx, server) }); err != nil {
				return err
			}
		}
		if err := r.revise(ctx, l); err != nil {
			return fmt.Errorf("nothing was restored: %w", err)
		}
		if err := r.load(ctx); err != nil {
			return fmt.Errorf("the restore is incomplete, so the apps stay stopped until you run it again: %w", err)
		}
		restore.IsLoading = false
		if err := r.revise(ctx, l); err != nil || !startsApps {
			return err
		}
		d.Facts.NoStart = false
		if err := r.revise(ctx, l); err != nil {
			return fmt.Errorf("the data is restored, but the apps do not run: %w", err)
		}
		return nil
	})
}

// revise deploys the present facts. Each revision has the warnings of the first.
func (r Restoration) revise(ctx context.Context, l *lock) error {
	_, err := r.deploy(ctx, l)
	r.lacksControlPlane = false
	r.Facts.Cluster.LacksControlPlane = false
	r.hasWarned = true
	return err
}

// crashingServers returns the bundled servers that the backup is to fill, and that keep crashing, as on damaged files.
func (r Restoration) crashingServers(ctx context.Context) (servers []string, _ error) {
	pods, err := r.Cluster.Clientset.CoreV1().Pods(r.Namespace).List(ctx, metav1.ListOptions{LabelSelector: projectchart.ServerSelector(r.Name)})
	if err != nil {
		return nil, fmt.Errorf("list the pods of the servers: %w", err)
	}
	isFilled := map[string]bool{
		"postgres": r.Backup.Has(backupapi.PostgresPart) && r.plan.Values.Postgres.IsBundled(),
		"redis":    r.Backup.Has(backupapi.RedisPart) && r.plan.Values.Redis.IsBundled(),
	}
	for i := range pods.Items {
		pod := &pods.Items[i]
		server := pod.Labels["app.kubernetes.io/name"]
		if isFilled[server] && slices.ContainsFunc(kubernetes.Exits(pod), func(e kubernetes.Exit) bool { return e.Loops }) {
			servers = append(servers, server)
		}
	}
	return servers, nil
}

func (r Restoration) question(crashing []string) string {
	from := fmt.Sprintf("the backup of %s", r.Backup.Created.Local().Format("2006-01-02 15:04"))
	if r.Backup.Namespace != r.Namespace {
		from += " from the namespace " + r.Backup.Namespace + ", whose unfinished work then runs here too"
	}
	question := fmt.Sprintf("Stop the apps in the namespace %s, and replace their release and all their data with %s? What they have stored is lost.", r.Namespace, from)
	for _, server := range crashing {
		question += " The server " + server + " keeps crashing, so its volume is deleted first."
	}
	if r.lacksControlPlane {
		question = `The cluster has no control plane, so the restore installs it, as "dapr init -k" does. ` + question
	}
	return question
}

// readSavedSecrets takes those of the file, unless they belong to another environment.
func (r Restoration) readSavedSecrets() error {
	switch {
	case !r.File.Has(backupapi.SecretsPart):
		return nil
	case r.Backup.Namespace != r.Namespace:
		r.UI.Info("The secrets in the backup are not restored, because they belong to the namespace %s", r.Backup.Namespace)
		return nil
	}
	text, err := r.File.ReadSmall(backupapi.SecretsPart)
	if err != nil {
		return err
	}
	if json.Unmarshal(text, &r.savedSecrets) != nil { // The decoder's error may quote a secret.
		return fmt.Errorf("the part %s of the backup is damaged", backupapi.SecretsPart)
	}
	maps.DeleteFunc(r.savedSecrets, func(name string, _ map[string][]byte) bool {
		return !slices.Contains(r.userSecrets(r.Backup.Values), name)
	})
	return nil
}

// addSavedSecrets creates the Secrets that the cluster lacks. One that it has may have been rotated since.
func (r Restoration) addSavedSecrets(ctx context.Context) error {
	for name, data := range r.savedSecrets {
		existing, err := r.secret(ctx, r.Namespace, name)
		if err == nil && existing == nil {
			err = r.putOwnSecret(ctx, name, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (r Restoration) load(ctx context.Context) error {
	if err := r.step("Waiting until nothing writes", func() error { return r.stopWriters(ctx) }); err != nil {
		return err
	}
	target, err := json.Marshal(r.plan.Target)
	if err != nil {
		return err
	}
	asItIs := func(*batchv1.Job) {}
	return r.withBackupPod(ctx, asItIs, func(pod *backupPod) error {
		steps := &stepWriter{ui: r.UI}
		if err := pod.run(ctx, r.Content, steps, backupapi.Restore, string(target)); err != nil {
			return err
		}
		// A connection that ends early can look like a command that has succeeded.
		if !steps.isDone {
			return fmt.Errorf("the connection to the pod %s has ended", pod.pod.Name)
		}
		return nil
	})
}

func (r Restoration) stopWriters(ctx context.Context) error {
	if err := r.deleteMigrations(ctx, func(batchv1.Job) bool { return true }); err != nil {
		return err
	}
	if err := r.stopBackupJobs(ctx); err != nil {
		return err
	}
	mayRun := func(pod corev1.Pod) bool {
		hasEnded := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		return !hasEnded && len(pod.Spec.SchedulingGates) == 0
	}
	return r.pollUntil(ctx, "the pods of the apps have not ended", func() (bool, error) {
		pods, err := r.Cluster.Clientset.CoreV1().Pods(r.Namespace).List(ctx, metav1.ListOptions{LabelSelector: projectchart.AppSelector(r.Name)})
		return err == nil && !slices.ContainsFunc(pods.Items, mayRun), err
	})
}

// stepWriter shows the lines that backupapi.Restore prints.
type stepWriter struct {
	ui     UI
	unread []byte
	isDone bool
}

func (w *stepWriter) Write(text []byte) (int, error) {
	w.unread = append(w.unread, text...)
	for {
		line, rest, isWhole := bytes.Cut(w.unread, []byte("\n"))
		if !isWhole {
			return len(text), nil
		}
		w.unread = rest
		warning, isWarning := strings.CutPrefix(string(line), backupapi.WarningPrefix)
		switch {
		case isWarning:
			w.ui.Warning("%s", warning)
		case string(line) == backupapi.Restored:
			w.isDone = true
		default:
			w.ui.Info("%s", string(line))
		}
	}
}
