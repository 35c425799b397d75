package export

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/hyperdapr/dapr/pkg/cli/internal/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/mapping"
	"github.com/hyperdapr/dapr/pkg/cli/internal/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/standalone/layout"
	"github.com/hyperdapr/dapr/pkg/inject"
	"github.com/hyperdapr/dapr/pkg/resource"
)

const composeHeader = `# Written by "dapr deploy --export". Put your own changes into compose.override.yaml, so that the next export can replace this file.
# An app and its sidecar share the network of a third container, as in a pod. So the app may listen on 127.0.0.1, and either can restart.
`

// redisMaxMemory is the default of the value redis.maxMemory. A volume of Compose has no size from which it could follow.
const redisMaxMemory = "512mb"

// Compose translates the objects of a project's chart, so that Compose runs what a cluster would.
type Compose struct {
	Project *mapping.Project
	// Values are the chart's, with its defaults. Objects is what the chart renders for them.
	Values  projectchart.Values
	Objects []*unstructured.Unstructured
	// Dir is the absolute path of the export. RuntimeImage has the sidecar and the control plane.
	Dir, RuntimeImage string
	// WithSecrets copies the project's local secrets into the export.
	WithSecrets bool

	// Sidecars has the address on this machine of each app's sidecar. Warnings says what differs from the cluster.
	Sidecars, Warnings []string

	files    Files
	services tree
	volumes  tree
	// servers has what each sidecar waits for.
	servers tree
}

type tree = map[string]any

// literal keeps Compose from expanding a text. The chart has done the same to commands and variables.
func literal(text string) string { return strings.ReplaceAll(text, "$", "$$") }

func password(variable string) string { return "${" + variable + ":?write it into .env}" }

// Files returns the Compose project.
func (c *Compose) Files() (Files, error) {
	if c.Values.Postgres.Own() != "" || c.Values.Redis.Own() != "" {
		return nil, errors.New("a Compose project has its own servers: leave out postgres.connectionSecret and redis.host, or name your servers in the project's components")
	}
	c.files = Files{
		".gitignore": {Content: []byte(".env\n" + privateDir + "/\n"), Once: true},
		// The next export must not change them, because PostgreSQL keeps its first password.
		".env": {Content: fmt.Appendf(nil, "POSTGRES_PASSWORD=%s\nREDIS_PASSWORD=%s\n", rand.Text(), rand.Text()), Private: true, Once: true},
	}
	c.services = tree{}
	c.volumes = tree{}
	c.servers = tree{}
	c.addServers()
	if err := errors.Join(c.addResources(), c.addSecrets()); err != nil {
		return nil, err
	}
	for _, o := range c.Objects {
		if o.GetKind() != "Deployment" {
			continue
		}
		var d appsv1.Deployment
		if err := projectchart.Convert(o.Object, &d); err != nil {
			return nil, err
		}
		if err := c.addApp(&d); err != nil {
			return nil, err
		}
	}
	text, err := yaml.Marshal(tree{"name": c.Project.Name, "services": c.services, "volumes": c.volumes})
	c.files["compose.yaml"] = File{Content: append([]byte(composeHeader), text...)}
	return c.files, err
}

func (c *Compose) add(name string, service tree) {
	service["restart"] = "unless-stopped"
	c.services[name] = service
}

// addServer adds a service with a volume, if it has a directory for one. The sidecars wait for its health check.
func (c *Compose) addServer(name, dataDir string, test []string, service tree) {
	name = c.Project.Name + "-" + name
	c.servers[name] = tree{"condition": "service_started"}
	if dataDir != "" {
		c.volumes[name] = tree{}
		service["volumes"] = []string{name + ":" + dataDir}
	}
	if test != nil {
		c.servers[name] = tree{"condition": "service_healthy"}
		service["healthcheck"] = healthCheck(test...)
	}
	c.add(name, service)
}

func healthCheck(test ...string) tree {
	return tree{"test": append([]string{"CMD"}, test...), "interval": "3s", "timeout": "5s", "start_period": "1m"}
}

func (c *Compose) schedulerAddress() string { return c.Project.Name + "-scheduler:50006" }

func (c *Compose) runtimeImage() string { return "${DAPR_IMAGE:-" + literal(c.RuntimeImage) + "}" }

func (c *Compose) addServers() {
	c.addServer("placement", "", nil, tree{"image": c.runtimeImage(), "command": []string{"/placement"}})
	c.addServer("scheduler", "/var/lock", nil, tree{
		"image":   c.runtimeImage(),
		"command": []string{"/scheduler", "--etcd-data-dir=/var/lock/dapr/scheduler", "--override-broadcast-host-port=" + c.schedulerAddress()},
	})
	if c.Values.Postgres.IsBundled() {
		c.addServer("postgres", "/var/lib/postgresql/data", []string{"pg_isready", "-h", "127.0.0.1", "-U", "postgres"}, tree{
			"image":       literal(c.Values.Postgres.Image),
			"environment": tree{"POSTGRES_PASSWORD": password("POSTGRES_PASSWORD")},
		})
	}
	if c.Values.Redis.IsBundled() {
		maxMemory := cmp.Or(c.Values.Redis.MaxMemory, redisMaxMemory)
		c.addServer("redis", "/data", []string{"redis-cli", "-e", "ping"}, tree{
			"image":       literal(c.Values.Redis.Image),
			"command":     []string{"redis-server", "--dir", "/data", "--appendonly", "yes", "--appendfsync", "always", "--maxmemory", maxMemory, "--requirepass", password("REDIS_PASSWORD")},
			"environment": tree{"REDISCLI_AUTH": password("REDIS_PASSWORD")},
		})
	}
}

// addResources writes each resource into a file. A sidecar reads the Configurations only if a flag names them.
func (c *Compose) addResources() error {
	for _, o := range c.Objects {
		if o.GroupVersionKind().Group != resource.Group {
			continue
		}
		text, err := yaml.Marshal(o.Object)
		if err != nil {
			return err
		}
		c.files[resourceFile(o.GetKind(), o.GetName())] = File{Content: text}
	}
	return nil
}

func resourceFile(kind, name string) string {
	return fmt.Sprintf("resources/%s-%s.yaml", strings.ToLower(kind), name)
}

func (c *Compose) addSecrets() error {
	if !c.WithSecrets {
		return nil
	}
	files, err := c.Project.ReadSecretFiles()
	for key, content := range files {
		c.files[privateDir+"/"+key] = File{Content: content}
	}
	for appID, variables := range c.Project.SecretEnv {
		var text []byte
		for _, name := range slices.Sorted(maps.Keys(variables)) {
			text = fmt.Appendf(text, "%s=\"%s\"\n", name, inEnvFile.Replace(variables[name]))
		}
		c.files[envFile(appID)] = File{Content: text, Private: true}
	}
	return err
}

// inEnvFile escapes a value between double quotes.
var inEnvFile = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "$", `\$`, "\n", `\n`, "\r", `\r`)

func envFile(appID string) string { return privateDir + "/" + appID + ".env" }

// hasSecret reports whether this export or an earlier one has a file of secrets, or the user has put one there.
func (c *Compose) hasSecret(path string) bool {
	_, isWritten := c.files[path]
	return isWritten || layout.Exists(filepath.Join(c.Dir, path))
}

func (c *Compose) addApp(d *appsv1.Deployment) error {
	appID, own := d.Name, c.Values.Apps[d.Name]
	if d.Spec.Replicas == nil || *d.Spec.Replicas != 1 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("Compose runs one replica of %s", appID))
	}
	network, sidecar := appID+"-network", appID+"-dapr"
	for _, name := range []string{appID, network, sidecar} {
		if c.services[name] != nil {
			return fmt.Errorf("the app %s needs the service %s, whose name is taken: give the app another ID", appID, name)
		}
	}
	// The ports are only on loopback, because a sidecar's API has no token.
	address := fmt.Sprintf("127.0.0.1:%d", portforward.SidecarPort+len(c.Sidecars))
	ports := []string{fmt.Sprintf("%s:%d", address, portforward.SidecarPort)}
	if own.Service != "" {
		ports = append(ports, fmt.Sprintf("127.0.0.1:%d:%d", projectchart.AppPort+len(c.Sidecars), own.Port))
	}
	c.Sidecars = append(c.Sidecars, address)
	// An app's image may have no program for a health check. So this container has the check that "up --wait" needs: the
	// sidecar is ready once the app listens.
	ready := healthCheck("wget", "-q", "-O", "/dev/null", fmt.Sprintf("http://127.0.0.1:%d/v1.0/healthz", portforward.SidecarPort))
	c.add(network, tree{"image": literal(c.Values.Redis.Image), "entrypoint": []string{"sleep", "infinity"}, "init": true, "ports": ports, "healthcheck": ready})

	inNetwork := "service:" + network
	c.add(sidecar, tree{
		"image": c.runtimeImage(), "network_mode": inNetwork, "command": c.sidecarCommand(d.Spec.Template.Annotations),
		"environment": c.sidecarEnv(), "volumes": c.sidecarVolumes(), "healthcheck": healthCheck("/daprd", "--wait"), "depends_on": c.servers,
	})
	app, err := c.app(appID, &d.Spec.Template.Spec.Containers[0])
	if err != nil {
		return err
	}
	app["network_mode"] = inNetwork
	app["depends_on"] = tree{sidecar: tree{"condition": "service_healthy"}}
	c.add(appID, app)
	return nil
}

func (c *Compose) app(appID string, container *corev1.Container) (tree, error) {
	env := tree{"DAPR_HTTP_PORT": strconv.Itoa(portforward.SidecarPort), "DAPR_GRPC_PORT": "50001"}
	for _, variable := range container.Env {
		env[variable.Name] = variable.Value
	}
	app := tree{"init": true, "environment": env}
	if own := c.Values.Apps[appID]; own.Image == "" && c.Values.Images[own.Build] == "" {
		dir, err := filepath.Rel(c.Dir, c.Project.Builds[own.Build])
		if err != nil {
			return nil, fmt.Errorf("export to the drive of the project: %w", err)
		}
		app["build"] = "./" + literal(filepath.ToSlash(dir))
	} else {
		app["image"] = literal(container.Image)
	}
	if len(container.Command) > 0 {
		app["entrypoint"] = container.Command
	}
	if container.WorkingDir != "" {
		app["working_dir"] = literal(container.WorkingDir)
	}
	if c.hasSecret(envFile(appID)) {
		app["env_file"] = envFile(appID)
	} else if len(c.Project.SecretEnv[appID]) > 0 {
		c.Warnings = append(c.Warnings, fmt.Sprintf("The app %s does not get the variables of its envFile: add --upload-secrets", appID))
	}
	return app, nil
}

// sidecarFlags are the annotations that are flags of the same name.
var sidecarFlags = []string{
	"app-id", "app-port", "app-protocol", "app-ssl", "app-max-concurrency", "enable-app-health-check", "app-health-check-path",
	"app-health-probe-interval", "app-health-probe-timeout", "app-health-threshold", "log-level", "log-as-json", "enable-api-logging",
	"enable-profiling", "max-body-size", "read-buffer-size",
}

func (c *Compose) sidecarCommand(annotations map[string]string) []string {
	command := []string{
		"/daprd", "--resources-path=/resources", "--config=/" + literal(resourceFile(resource.KindConfiguration, annotations[inject.Prefix+"config"])),
		"--placement-host-address=" + c.Project.Name + "-placement:50005", "--scheduler-host-address=" + c.schedulerAddress(),
	}
	for _, name := range sidecarFlags {
		if value, isSet := annotations[inject.Prefix+name]; isSet {
			command = append(command, "--"+name+"="+literal(value))
		}
	}
	return command
}

func (c *Compose) sidecarEnv() tree {
	return tree{projectchart.PostgresVariable: password("POSTGRES_PASSWORD"), projectchart.RedisVariable: password("REDIS_PASSWORD")}
}

func (c *Compose) sidecarVolumes() []string {
	volumes := []string{"./resources:/resources:ro"}
	for _, key := range slices.Sorted(maps.Keys(c.Project.SecretFiles)) {
		file, path := c.Project.SecretFiles[key], privateDir+"/"+key
		warning := fmt.Sprintf("The apps do not get the secrets of %s: add --upload-secrets, or write %s and export again", file.Path, path)
		isMissed := !file.Optional || file.HasSecrets()
		if c.hasSecret(path) {
			volumes = append(volumes, fmt.Sprintf("./%s:%s/%s:ro", path, projectchart.SecretsDir, key))
		} else if isMissed && !slices.Contains(c.Warnings, warning) {
			c.Warnings = append(c.Warnings, warning)
		}
	}
	return volumes
}
