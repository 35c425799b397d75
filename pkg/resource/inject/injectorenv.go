package inject

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

// This file reads the environment variables by which the chart tells the injector what a sidecar looks like.
// The CLI reads them from a rendered chart, to try the sidecar before that injector runs.

// SettingsFromEnv returns the settings for all pods. get returns "" for a variable that is not set. An error names the variable.
func SettingsFromEnv(get func(name string) string) (Settings, error) {
	s := Defaults(get("SIDECAR_IMAGE"), get("NAMESPACE"))
	s.ImagePullPolicy = corev1.PullPolicy(cmp.Or(get("SIDECAR_IMAGE_PULL_POLICY"), string(corev1.PullAlways)))
	switch s.ImagePullPolicy {
	case corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever:
	default:
		return s, badVariable("SIDECAR_IMAGE_PULL_POLICY", string(s.ImagePullPolicy), "use Always, IfNotPresent or Never")
	}
	s.ImagePullSecrets = strings.FieldsFunc(get("SIDECAR_IMAGE_PULL_SECRETS"), func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
	s.ClusterDomain = cmp.Or(get("KUBE_CLUSTER_DOMAIN"), s.ClusterDomain)
	s.TrustDomain = cmp.Or(get("DAPR_CONTROL_PLANE_TRUST_DOMAIN"), s.TrustDomain)
	s.SentryAddress = get("DAPR_SENTRY_ADDRESS")
	s.NativeSidecar = true
	s.ActorsService = cmp.Or(get("ACTORS_SERVICE_NAME"), s.ActorsService)
	s.ActorsAddress = cmp.Or(get("ACTORS_SERVICE_ADDRESS"), s.ActorsAddress)
	s.RemindersService, s.RemindersAddress = get("REMINDERS_SERVICE_NAME"), get("REMINDERS_SERVICE_ADDRESS")

	actors := true
	for _, v := range []struct {
		name string
		to   *bool
	}{
		{"ACTORS_ENABLED", &actors},
		{"SIDECAR_RUN_AS_NON_ROOT", &s.RunAsNonRoot},
		{"SIDECAR_READ_ONLY_ROOT_FILESYSTEM", &s.ReadOnlyRootFilesystem},
		{"SIDECAR_DROP_ALL_CAPABILITIES", &s.DropAllCapabilities},
		{"ENABLE_K8S_DOWNWARD_APIS", &s.HostIP},
		{"NATIVE_SIDECAR_ENABLED", &s.NativeSidecar},
	} {
		if text := get(v.name); text != "" {
			on, err := strconv.ParseBool(text)
			if err != nil {
				return s, badVariable(v.name, text, "use true or false")
			}
			*v.to = on
		}
	}
	if !actors {
		s.ActorsService, s.ActorsAddress = "", ""
	}
	for _, v := range []struct {
		name string
		to   **int64
	}{
		{"SIDECAR_RUN_AS_USER", &s.RunAsUser},
		{"SIDECAR_RUN_AS_GROUP", &s.RunAsGroup},
	} {
		if text := get(v.name); text != "" {
			n, err := strconv.ParseInt(text, 10, 32)
			if err != nil || n < 0 {
				return s, badVariable(v.name, text, "use the number of a user or group, such as 65532")
			}
			*v.to = &n
		}
	}
	if err := readRequests(get, &s); err != nil {
		return s, err
	}
	if text := get("IGNORE_ENTRYPOINT_TOLERATIONS"); text != "" {
		if err := json.Unmarshal([]byte(text), &s.CommandTolerations); err != nil {
			return s, badVariable("IGNORE_ENTRYPOINT_TOLERATIONS", text, `use a JSON list of tolerations, such as [{"key":"virtual-kubelet.io/provider","effect":"NoSchedule"}]`)
		}
	}
	return s, nil
}

// readRequests reads the default requests of a sidecar.
func readRequests(get func(string) string, s *Settings) error {
	for name, to := range map[string]*resource.Quantity{"SIDECAR_CPU_REQUEST": &s.CPURequest, "SIDECAR_MEMORY_REQUEST": &s.MemoryRequest} {
		text := get(name)
		if text == "" {
			continue
		}
		q, err := resource.ParseQuantity(text)
		if err != nil || q.Sign() < 0 {
			return badVariable(name, text, "use a Kubernetes quantity such as 100m or 64Mi, or 0 for no request")
		}
		*to = q
	}
	return nil
}

func badVariable(name, value, fix string) error {
	return fmt.Errorf("environment variable %s is %q: %s", name, value, fix)
}
