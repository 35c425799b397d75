package podcheck

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

const (
	databaseContainer = "database"
	// migrationPrefix begins the names of the containers with the migrations.
	migrationPrefix = "migration-"
	databaseDir     = "/var/lib/postgresql/data"
)

// Database describes the empty database that an app gets in its check, in place of the real one.
type Database struct {
	// Name is that of the database and of its user. Image is that of the server.
	Name, Image string
	// User runs the server. It is nil if the cluster assigns one.
	User *int64
	// Migrations are the containers that create the app's tables, in order.
	Migrations []corev1.Container
}

// addDatabase gives a pod of podOf a PostgreSQL of its own. An app may read its tables at its start, so the migrations run
// first, but only in an isolated pod: nobody has said that they change nothing else.
func addDatabase(pod *corev1.Pod, code Code) error {
	db := code.Database
	app := Container(pod, projectchart.AppContainer)
	db.connect(app)
	pod.Spec.Volumes = append(pod.Spec.Volumes, corev1.Volume{Name: "dapr-database", VolumeSource: corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}})
	pod.Spec.InitContainers = []corev1.Container{db.server(app.Resources)}
	if code.Unsealed {
		return nil
	}
	for i := range db.Migrations {
		migration := db.Migrations[i].DeepCopy()
		migration.Name = migrationPrefix + strconv.Itoa(i+1)
		if err := isolateContainer(migration, code.ReadSecret); err != nil {
			return err
		}
		db.connect(migration)
		pod.Spec.InitContainers = append(pod.Spec.InitContainers, *migration)
	}
	return nil
}

// connect replaces a container's login to the real database, whose password may not exist yet.
func (db *Database) connect(c *corev1.Container) {
	c.Env = slices.DeleteFunc(c.Env, func(v corev1.EnvVar) bool {
		return v.Name == runner.DatabaseVariable || v.Name == runner.DatabaseVariable+"_PASSWORD"
	})
	url := fmt.Sprintf("postgresql://%s:%s@127.0.0.1:5432/%[1]s?sslmode=disable", db.Name, placeholder)
	c.Env = append(c.Env, corev1.EnvVar{Name: runner.DatabaseVariable, Value: url})
}

// server returns a native sidecar, because only that can serve the init containers after it. A quota that admits the app
// also admits the kinds of resources that the app asks for.
func (db *Database) server(resources corev1.ResourceRequirements) corev1.Container {
	isReady := corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"pg_isready", "-h", "127.0.0.1", "-U", db.Name}}}
	return corev1.Container{
		Name: databaseContainer, Image: db.Image, Args: []string{"-c", "listen_addresses=127.0.0.1", "-c", "fsync=off"},
		RestartPolicy: new(corev1.ContainerRestartPolicyAlways),
		Env: []corev1.EnvVar{
			{Name: "PGDATA", Value: databaseDir + "/pgdata"}, {Name: "POSTGRES_USER", Value: db.Name}, {Name: "POSTGRES_PASSWORD", Value: placeholder},
			{Name: "POSTGRES_INITDB_ARGS", Value: "--no-sync"},
		},
		VolumeMounts: []corev1.VolumeMount{{Name: "dapr-database", MountPath: databaseDir}},
		StartupProbe: &corev1.Probe{ProbeHandler: isReady, PeriodSeconds: 1, TimeoutSeconds: 5, FailureThreshold: int32(maxLifetime.Seconds())},
		Resources:    resources,
		SecurityContext: &corev1.SecurityContext{
			RunAsNonRoot: new(true), RunAsUser: db.User, RunAsGroup: db.User, AllowPrivilegeEscalation: new(false),
			Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		},
	}
}

// failedMigration returns an error if a migration has failed in the pod of a check.
func failedMigration(pod *corev1.Pod) error {
	for _, status := range pod.Status.InitContainerStatuses {
		if end := status.State.Terminated; end != nil && end.ExitCode != 0 && strings.HasPrefix(status.Name, migrationPrefix) {
			return fmt.Errorf("a migration has ended with exit code %d on the empty database of the check:\n%s", end.ExitCode, strings.TrimSpace(end.Message))
		}
	}
	return nil
}
