package export

import (
	"slices"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// addMigrations adds a service for each, which waits for the one before it.
func (t *translator) addMigrations(jobs []batchv1.Job) {
	for i := range jobs {
		p := t.podOf(jobs[i].Name, jobs[i].Spec.Template)
		service := t.container(p, tree{})
		service["depends_on"] = t.prerequisites(p)
		t.addOneShot(strings.ToLower(p.appID), service)
		t.LastMigration = strings.ToLower(p.appID)
	}
}

// prerequisites returns the depends_on of an app: the migrations so far, and the service that creates its database.
func (t *translator) prerequisites(p pod) tree {
	completed := tree{"condition": "service_completed_successfully"}
	all := tree{}
	if t.LastMigration != "" {
		all[t.LastMigration] = completed
	}
	if i := slices.IndexFunc(p.initContainers, func(c corev1.Container) bool { return c.Name == projectchart.DatabaseContainer }); i >= 0 {
		all[t.addDatabase(p.values.Database, p.initContainers[i])] = completed
	}
	return all
}

// addDatabase returns the name of the service that creates a database. It adds that once for all apps that share it.
func (t *translator) addDatabase(database projectchart.Database, creator corev1.Container) (name string) {
	name = t.Project.Name + "-" + strings.ToLower(database.Key())
	if slices.Contains(t.databases, database) {
		return name
	}
	t.databases = append(t.databases, database)
	var command []string
	for _, word := range creator.Command {
		command = append(command, literal(word))
	}
	server := t.Project.Name + "-postgres"
	t.addOneShot(name, tree{
		"image": literal(creator.Image), "entrypoint": command, "init": true, "environment": t.variables(creator),
		"depends_on": tree{server: t.servers[server]},
	})
	return name
}

// addOneShot adds a service that runs once at each "docker compose up". "up --wait" accepts its exit, because another
// service waits for it.
func (t *translator) addOneShot(name string, service tree) {
	if t.services[name] != nil {
		t.refuse("two parts of the project need the service %s: give the app with that ID another one", name)
	}
	service["restart"] = "no"
	t.services[name] = service
}

// variables returns those of a container. The generated passwords stand for the keys of the release's Secret, also where
// a later variable refers to one. The caller replaces a token from another Secret.
func (t *translator) variables(c corev1.Container) tree {
	env := tree{}
	var passwords []string
	for _, variable := range c.Env {
		env[variable.Name] = strings.NewReplacer(append([]string{"$$", "$$"}, passwords...)...).Replace(variable.Value)
		if from := variable.ValueFrom; from != nil && from.SecretKeyRef.Name == projectchart.PasswordsSecret(t.Project.Name) {
			password := t.generated(from.SecretKeyRef.Name, from.SecretKeyRef.Key)
			env[variable.Name] = password
			passwords = append(passwords, "$("+variable.Name+")", password)
		}
	}
	return env
}
