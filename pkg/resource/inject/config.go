package inject

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/text/nearest"
)

// Config holds the parsed annotations of a pod; see Annotations. A nil pointer or an empty
// string means the default of the sidecar or the cluster.
type Config struct {
	Enabled             bool
	EnableNativeSidecar *bool

	AppID             string
	AppPort           int32 // 0: the app receives no calls
	AppProtocol       string
	AppChannelAddress string
	AppTokenSecret    string
	APITokenSecret    string

	// Options are those that the sidecar gets as they are.
	Options sidecaroption.Texts

	Configuration             string
	LogLevel                  string
	EnableMetrics             bool
	MetricsPort               int32
	EnableDebug               bool
	DebugPort                 int32
	GRPCPort                  int32
	InternalGRPCPort          int32
	ListenAddresses           string
	GracefulShutdownSeconds   int32
	PlacementAddress          *string // empty: no placement
	SchedulerAddress          *string // empty: no scheduler
	UnixDomainSocketPath      string
	PluggableComponents       []string
	ComponentsSocketsFolder   string
	InjectPluggableComponents bool

	Image                         string
	Env                           []corev1.EnvVar
	EnvFromSecret                 []corev1.EnvVar
	VolumeMounts                  []corev1.VolumeMount
	VolumeMountsRW                []corev1.VolumeMount
	SeccompProfile                corev1.SeccompProfileType
	CPURequest, CPULimit          *resource.Quantity
	MemoryRequest, MemoryLimit    *resource.Quantity
	LivenessProbe, ReadinessProbe ProbeTimes
}

// ProbeTimes are the settings of a probe: three times in seconds, and the number of failures.
type ProbeTimes struct{ Delay, Timeout, Period, Threshold int32 }

// Read parses a pod's annotations. An invalid value causes a warning, and the default is used.
func Read(annotations map[string]string) (*Config, []string) {
	c := &Config{}
	var warnings []string
	for _, a := range table {
		if a.read == nil {
			continue
		}
		if a.Default != "" {
			_ = a.read(c, a.Default) // a test checks that all defaults are valid
		}
		key, value, given := a.find(annotations)
		if !given || (value == "" && !a.blank) {
			continue
		}
		if old := Prefix + a.Legacy; a.Legacy != "" && key != old && annotations[old] != "" && annotations[old] != value {
			warnings = append(warnings, fmt.Sprintf("annotation %s %q is ignored: it is the old name of %s, which is also set", old, annotations[old], key))
		}
		if err := a.read(c, value); err != nil {
			shown := fmt.Sprintf(" %q", value)
			if a.secret {
				shown = ""
			}
			warnings = append(warnings, fmt.Sprintf("annotation %s%s is ignored: %v", key, shown, err))
		}
		if len(a.OneOf) > 0 && !slices.Contains(a.OneOf, strings.ToLower(value)) {
			warnings = append(warnings, fmt.Sprintf("the sidecar will reject annotation %s %q: use %s", key, value, strings.Join(a.OneOf, ", ")))
		}
	}
	return c, append(warnings, unknown(annotations)...)
}

// unknown returns warnings about unknown annotations with our prefix.
func unknown(annotations map[string]string) []string {
	var warnings, names []string
	for _, a := range table {
		names = append(names, a.Name)
	}
	for _, key := range slices.Sorted(maps.Keys(annotations)) {
		name, ours := strings.CutPrefix(key, Prefix)
		if !ours || slices.ContainsFunc(table, func(a Annotation) bool { return name == a.Name || name == a.Legacy }) {
			continue
		}
		w := fmt.Sprintf("unknown annotation %s has no effect", key)
		if near := nearest.Name(name, names); near != "" {
			w += fmt.Sprintf("; did you mean %s?", Prefix+near)
		}
		warnings = append(warnings, w)
	}
	return warnings
}

// Enabled reports whether the annotations request a sidecar.
func Enabled(annotations map[string]string) bool {
	on, err := truth(annotations[Prefix+"enabled"])
	return on && err == nil
}

// AppID returns the app id in the annotations, or "".
func AppID(annotations map[string]string) string {
	a, _ := Lookup("app-id")
	_, id, _ := a.find(annotations)
	return id
}

// AppIDError is an app id that cannot be part of a Service's name.
type AppIDError struct{ ID, Fix string }

func (e *AppIDError) Error() string {
	return fmt.Sprintf("annotation %sapp-id %q %s", Prefix, e.ID, e.Fix)
}

// CheckAppID returns an *AppIDError if the app's Service cannot be named after the id.
func CheckAppID(id string) error {
	const suffix = "-dapr"
	longest := validation.DNS1123LabelMaxLength - len(suffix)
	switch err := security.CheckAppID(id); {
	case err != nil:
		return &AppIDError{id, err.Error()}
	case len(id) > longest:
		return &AppIDError{id, fmt.Sprintf("has %d characters: the app's Service is named after it with %q appended, so use at most %d", len(id), suffix, longest)}
	case len(validation.IsDNS1123Label(id)) > 0:
		return &AppIDError{id, "must consist of lower-case letters, digits and dashes, and begin and end with a letter or digit: the app's Service is named after it"}
	}
	return nil
}

// podNameReference is replaced by the pod's name when the container starts.
const podNameReference = "$(POD_NAME)"

// nameForAppID uses the pod's name as the app id and returns a warning. A pod of a workload
// has no name yet, so its name is inserted when the container starts.
func nameForAppID(pod *corev1.Pod, c *Config) string {
	if pod.Name != "" {
		c.AppID = pod.Name
		return fmt.Sprintf("annotation %sapp-id is missing: using the pod's name %q; set an app id", Prefix, pod.Name)
	}
	c.AppID = podNameReference
	return fmt.Sprintf("annotation %sapp-id is missing: every pod uses its own name as the app id; set an app id", Prefix)
}
