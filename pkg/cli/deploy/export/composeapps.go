package export

import (
	"fmt"
	"maps"
	"path/filepath"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// networkSuffix and sidecarSuffix follow the name of a replica in those of its other two services.
const (
	networkSuffix = "-network"
	sidecarSuffix = "-dapr"
)

// pod is what the replicas of an app have in common.
type pod struct {
	appID       string
	values      projectchart.App
	annotations map[string]string
	config      *inject.Config
	container   corev1.Container
	// initContainers have no services of their own, except for the one that creates a database.
	initContainers []corev1.Container
}

func (t *translator) podOf(appID string, template corev1.PodTemplateSpec) pod {
	return pod{
		appID: appID, values: t.values.App(appID), annotations: template.Annotations,
		container: template.Spec.Containers[0], initContainers: template.Spec.InitContainers,
	}
}

// addApp adds three services for each replica. Their names are in lower case, because Compose names images after them.
func (t *translator) addApp(d *appsv1.Deployment) {
	p := t.podOf(inject.AppID(d.Spec.Template.Annotations), d.Spec.Template)
	p.config = t.readAnnotations(p)
	app := t.app(p)
	sidecar := t.sidecar(p)
	replicas := 1
	if d.Spec.Replicas != nil {
		replicas = int(*d.Spec.Replicas)
	}
	for i := range min(replicas, maxSlots+1) {
		name := strings.ToLower(p.appID)
		if i > 0 {
			name += "-" + strconv.Itoa(i+1)
		}
		t.addReplica(name, p, maps.Clone(app), maps.Clone(sidecar))
	}
}

func (t *translator) addReplica(name string, p pod, app, sidecar tree) {
	for _, suffix := range []string{"", networkSuffix, sidecarSuffix} {
		if t.services[name+suffix] != nil {
			t.refuse("the app %s needs the service %s, whose name is taken: give the app another ID", p.appID, name+suffix)
			return
		}
	}
	for _, service := range []tree{app, sidecar} {
		service["network_mode"] = "service:" + name + networkSuffix
	}
	sidecar["depends_on"] = t.servers
	awaited := t.prerequisites(p)
	awaited[name+sidecarSuffix] = tree{"condition": "service_healthy"}
	app["depends_on"] = awaited
	t.addService(name+networkSuffix, t.network(name, p))
	t.addService(name+sidecarSuffix, sidecar)
	t.addService(name, app)
}

// network returns the service that has the network and the published ports of a replica.
func (t *translator) network(name string, p pod) tree {
	// An app's image may have no program for a health check. So this container has the check that "up --wait" needs: the
	// sidecar is ready once the app listens. BusyBox's wget obeys http_proxy but not no_proxy.
	url := fmt.Sprintf("http://127.0.0.1:%d/v1.0/healthz", portforward.SidecarPort)
	check := healthCheck("wget", "-Y", "off", "-q", "-O", "/dev/null", url)
	check["retries"] = 30 // The container outlives an update of its app, and "up --wait" fails at once if it is unhealthy.
	service := tree{"image": literal(t.values.Redis.Image), "entrypoint": []string{"sleep", "infinity"}, "init": true, "healthcheck": check}
	slot := t.slotOf(name)
	address := loopback(portforward.SidecarPort + slot)
	t.Sidecars = append(t.Sidecars, address)
	ports := []string{fmt.Sprintf("%s:%d", address, remotePort)}
	if p.values.Service != "" {
		address = loopback(projectchart.AppPort + slot)
		t.Services[p.appID] = append(t.Services[p.appID], address)
		ports = append(ports, fmt.Sprintf("%s:%d", address, p.values.Port))
		service["networks"] = tree{"default": tree{"aliases": []string{strings.ToLower(p.appID)}}}
	}
	service["ports"] = ports
	return service
}

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func (t *translator) app(p pod) tree {
	env := tree{"DAPR_HTTP_PORT": strconv.Itoa(portforward.SidecarPort), "DAPR_GRPC_PORT": fmt.Sprint(p.config.GRPCPort), "APP_PROTOCOL": p.config.AppProtocol}
	app := t.container(p, env)
	maps.Copy(env, t.tokens(p))
	return app
}

// container returns the service of an app or a migration. It adds the container's variables to env, which the service gets.
func (t *translator) container(p pod, env tree) tree {
	maps.Copy(env, t.variables(p.container))
	app := tree{"init": true, "environment": env, "labels": t.labels(p)}
	t.setImage(app, p)
	setList(app, "entrypoint", p.container.Command)
	setList(app, "command", p.container.Args)
	setText(app, "working_dir", p.container.WorkingDir)
	t.setEnvFile(app, p.appID)
	given := t.given.App(p.appID)
	t.setResources(app, given.Resources)
	t.setSecurity(app, given.SecurityContext)
	return app
}

// labels returns the pod's other annotations, and the revision of the secrets. Compose replaces a container whose labels
// have changed, so "up" applies a new resource or secret as a rollout does.
func (t *translator) labels(p pod) tree {
	labels := tree{}
	setText(labels, "deploy.dapr.io/secrets-revision", t.secretsRevision())
	for name, value := range p.annotations {
		if !strings.HasPrefix(name, inject.Prefix) && name != "kubectl.kubernetes.io/default-container" {
			labels[name] = literal(value)
		}
	}
	return labels
}

var pullPolicies = map[string]string{"Always": "always", "IfNotPresent": "missing", "Never": "never"}

func (t *translator) setImage(app tree, p pod) {
	if p.values.Image == "" && t.values.Architecture != "" {
		app["platform"] = "linux/" + literal(t.values.Architecture)
	}
	if p.values.Image == "" && t.given.Images[p.values.Build] == "" {
		app["build"] = t.build(t.Project.Builds[p.values.Build])
		return
	}
	app["image"] = literal(p.container.Image)
	setText(app, "pull_policy", pullPolicies[p.values.ImagePullPolicy])
}

func (t *translator) build(b mapping.Build) tree {
	build := tree{"context": "./" + t.relative(t.Dir, b.Context), "dockerfile": t.relative(b.Context, b.Dockerfile)}
	setText(build, "target", b.Target)
	args := tree{}
	for name, value := range b.Args {
		args[name] = literal(value)
	}
	if len(args) > 0 {
		build["args"] = args
	}
	return build
}

func (t *translator) relative(from, to string) string {
	path, err := filepath.Rel(from, to)
	if err != nil {
		t.refuse("export to the drive of the project: %v", err)
	}
	return literal(filepath.ToSlash(path))
}

// setText sets a field unless its text is empty.
func setText(service tree, field, text string) {
	if text != "" {
		service[field] = literal(text)
	}
}

// setList sets a field unless its list is empty. It leaves the items as they are.
func setList[T any](service tree, field string, list []T) {
	if len(list) > 0 {
		service[field] = list
	}
}
