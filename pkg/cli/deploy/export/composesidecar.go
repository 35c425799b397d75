package export

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

const (
	// remotePort is the sidecar's only port that Compose publishes. It requires the token in TokenVariable, which no app gets.
	remotePort = 3502
	// stopGrace is how long a container may take to stop if Compose is told nothing.
	stopGrace = 10 * time.Second
)

var (
	// translatedAnnotations have their effect without a flag. A sidecar always starts before its app, like a native one.
	translatedAnnotations = []string{
		"enabled", "enable-native-sidecar", "app-token-secret", "api-token-secret", "http-stream-request-body", "actors-placement-startup-timeout",
		"sidecar-image", "env", "env-from-secret", "volume-mounts", "sidecar-seccomp-profile-type",
		"sidecar-cpu-request", "sidecar-cpu-limit", "sidecar-memory-request", "sidecar-memory-limit",
	}
)

// readAnnotations refuses each annotation that would have no effect, so also one that the injector learns later.
func (t *translator) readAnnotations(p pod) *inject.Config {
	config, warnings := inject.Read(p.annotations)
	for _, warning := range warnings {
		t.refuse("the app %s: %s", p.appID, warning)
	}
	for _, a := range inject.Annotations() {
		value := p.annotations[inject.Prefix+a.Name]
		becomesFlag := a.Flag != "" && !a.NeedsCluster
		hasEffect := becomesFlag || slices.Contains(translatedAnnotations, a.Name)
		if value != "" && value != a.Default && !hasEffect {
			t.refuse("the annotation %s%s of the app %s needs Kubernetes: %s", inject.Prefix, a.Name, p.appID, orOverride)
		}
	}
	for _, mount := range config.VolumeMounts {
		if mount.MountPath != projectchart.SecretsDir {
			t.refuse("the annotation %svolume-mounts of the app %s names the pod's volume %s: %s", inject.Prefix, p.appID, mount.Name, orOverride)
		}
	}
	if slices.Contains([]int32{config.AppPort, config.GRPCPort, config.InternalGRPCPort, config.MetricsPort}, remotePort) {
		t.refuse("the app %s uses the port %d, on which Compose reaches its sidecar: choose another one", p.appID, remotePort)
	}
	return config
}

func (t *translator) sidecar(p pod) tree {
	c := p.config
	sidecar := tree{
		"image": cmp.Or(literal(c.Image), t.runtimeImage()), "command": t.sidecarCommand(p), "labels": t.labels(p),
		"volumes": append([]string{"./" + resourcesDir + ":/" + resourcesDir + ":ro"}, t.secretMounts()...), "healthcheck": healthCheck("/daprd", "--wait"),
	}
	t.setSidecarEnv(sidecar, p)
	setLimits(sidecar, amounts(c.CPULimit, c.MemoryLimit), amounts(c.CPURequest, c.MemoryRequest))
	if c.SeccompProfile == corev1.SeccompProfileTypeUnconfined {
		sidecar["security_opt"] = []string{noSeccomp}
	}
	block, _ := time.ParseDuration(c.Options[sidecaroption.BlockShutdown]) // it is valid or empty
	if longer := block + time.Duration(max(c.GracefulShutdownSeconds, 0))*time.Second; longer > 0 {
		sidecar["stop_grace_period"] = (stopGrace + longer).String()
	}
	return sidecar
}

// sidecarCommand returns the flags of the annotations, and those of the project that no annotation replaces.
func (t *translator) sidecarCommand(p pod) []string {
	own := []string{
		"--resources-path=/" + resourcesDir, "--placement-host-address=" + t.placementAddress(), "--scheduler-host-address=" + t.schedulerAddress(),
		"--dapr-listen-addresses=" + p.config.ListenAddresses, fmt.Sprintf("--dapr-remote-http-port=%d", remotePort),
	}
	// The labels of metrics have real paths. As with "dapr run", others can read them only on a port that the user has chosen.
	if t.given.App(p.appID).Annotations[inject.Prefix+"metrics-port"] == "" {
		own = append(own, "--metrics-listen-address=127.0.0.1")
	}
	annotations := maps.Clone(p.annotations)
	if name := p.config.Configuration; name != "" {
		path := resourceFile(resource.KindConfiguration, name)
		if _, exists := t.files[path]; !exists {
			t.refuse("the annotation %sconfig of the app %s names %s, which the project lacks: use configFilePath in the run file", inject.Prefix, p.appID, name)
		}
		annotations[inject.Prefix+"config"] = "/" + path
	}
	flags := map[string]string{}
	for _, flag := range slices.Concat(own, inject.Flags(annotations)) {
		name, _, _ := strings.Cut(flag, "=")
		flags[name] = literal(flag)
	}
	return append([]string{"/daprd"}, slices.Sorted(maps.Values(flags))...)
}

func (t *translator) setSidecarEnv(sidecar tree, p pod) {
	env := tree{}
	var names []string
	for _, variable := range slices.Concat(p.config.Env, p.config.EnvFromSecret) {
		names = append(names, variable.Name)
		if variable.ValueFrom == nil {
			env[variable.Name] = literal(variable.Value)
			continue
		}
		switch ref := variable.ValueFrom.SecretKeyRef; {
		case ref.Name == projectchart.PasswordsSecret(t.Project.Name):
			env[variable.Name] = t.generated(ref.Name, ref.Key)
		case ref.Name == projectchart.EnvSecret(t.Project.Name, p.appID) && ref.Key == variable.Name:
			delete(env, variable.Name)
			t.setEnvFile(sidecar, p.appID)
		default:
			t.refuse("the annotation %senv-from-secret of the app %s names the Secret %s, which Compose lacks: put %s into the app's envFile, and give --upload-secrets",
				inject.Prefix, p.appID, ref.Name, variable.Name)
		}
	}
	// As in a pod, components may refer only to these variables.
	setText(env, "DAPR_ENV_KEYS", strings.Join(names, " "))
	maps.Copy(env, t.tokens(p))
	env["DAPR_REMOTE_API_TOKEN"] = t.env.use(TokenVariable)
	sidecar["environment"] = env
}

// tokens returns the variables that an app shares with its sidecar. A generated token stands for each Secret, unless the
// app's variables have one.
func (t *translator) tokens(p pod) tree {
	env := tree{}
	for name, secret := range map[string]string{"DAPR_API_TOKEN": p.config.APITokenSecret, "APP_API_TOKEN": p.config.AppTokenSecret} {
		own, isWritten := p.values.Env[name]
		switch {
		case secret == "":
		case isWritten:
			env[name] = literal(own)
		default:
			env[name] = t.generated(secret, "token")
		}
	}
	return env
}
