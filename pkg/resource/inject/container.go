package inject

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/podapi"
)

// Programs in the sidecar's image. The debugger is optional.
const (
	program  = "/daprd"
	debugger = "/dlv"
)

// sidecar returns the sidecar's container, without the volume mounts of the pod's author.
func (in *injection) sidecar() corev1.Container {
	c := corev1.Container{
		Name:            ContainerName,
		Image:           cmp.Or(in.Image, in.settings.Image),
		ImagePullPolicy: in.settings.ImagePullPolicy,
		Ports:           in.ports(),
		Env:             in.variables(),
		Resources:       in.resources(),
		SecurityContext: in.securityContext(),
		LivenessProbe: probe(in.LivenessProbe, corev1.ProbeHandler{
			TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromInt32(publicPort)},
		}),
		ReadinessProbe: probe(in.ReadinessProbe, corev1.ProbeHandler{
			HTTPGet: &corev1.HTTPGetAction{Path: "/v1.0/healthz", Port: intstr.FromInt32(publicPort)},
		}),
	}
	in.addPreStop(&c)
	args := in.args(&in.settings)
	switch {
	case in.EnableDebug:
		c.Command = []string{debugger}
		c.Args = append([]string{
			fmt.Sprintf("--listen=:%d", in.DebugPort), "--accept-multiclient", "--headless=true", "--log", "--api-version=2",
			"exec", program, "--",
		}, args...)
	case in.needsCommand():
		c.Command, c.Args = []string{program}, args
	default:
		c.Args = append([]string{program}, args...)
	}
	needsOthers := in.hasComponents() || hasProxy(in.pod.Spec.Containers)
	if in.native && !needsOthers {
		// The app starts when the sidecar listens. A sidecar that needs components or a proxy in
		// the pod's other containers must not delay them.
		c.StartupProbe = probe(ProbeTimes{Timeout: in.LivenessProbe.Timeout, Period: 1, Threshold: max(in.LivenessProbe.Delay, 1)}, c.LivenessProbe.ProbeHandler)
	}
	return c
}

// needsCommand reports whether the pod may run on a node that ignores the arguments of images.
func (in *injection) needsCommand() bool {
	return slices.ContainsFunc(in.pod.Spec.Tolerations, func(t corev1.Toleration) bool {
		return slices.ContainsFunc(in.settings.CommandTolerations, func(o corev1.Toleration) bool { return t.MatchToleration(&o) })
	})
}

func (in *injection) ports() []corev1.ContainerPort {
	ports := []corev1.ContainerPort{
		{Name: "dapr-http", ContainerPort: httpPort},
		{Name: "dapr-grpc", ContainerPort: in.GRPCPort},
		{Name: "dapr-internal", ContainerPort: in.InternalGRPCPort},
		{Name: "dapr-metrics", ContainerPort: in.MetricsPort},
	}
	if in.EnableDebug {
		ports = append(ports, corev1.ContainerPort{Name: "dapr-debug", ContainerPort: in.DebugPort})
	}
	for i := range ports {
		ports[i].Protocol = corev1.ProtocolTCP
	}
	return ports
}

// warnPorts warns if two servers in the pod use the same port.
func (in *injection) warnPorts() {
	taken := map[int32]string{httpPort: "the sidecar's HTTP API", publicPort: "the sidecar's health checks"}
	for _, p := range []struct {
		port int32
		name string
		used bool
	}{
		{in.GRPCPort, "grpc-port", true},
		{in.InternalGRPCPort, "internal-grpc-port", true},
		{in.MetricsPort, "metrics-port", in.EnableMetrics},
		{in.DebugPort, "debug-port", in.EnableDebug},
		{in.AppPort, "app-port", in.AppPort > 0},
	} {
		if !p.used {
			continue
		}
		if other, clash := taken[p.port]; clash {
			in.warn("annotation %s uses port %d, which is also the port of %s: choose another port", Prefix+p.name, p.port, other)
		}
		taken[p.port] = "annotation " + Prefix + p.name
	}
}

// variables returns the sidecar's environment. A later variable replaces an earlier one.
func (in *injection) variables() []corev1.EnvVar {
	s := &in.settings
	var env []corev1.EnvVar
	set := func(v corev1.EnvVar) {
		if i := slices.IndexFunc(env, func(o corev1.EnvVar) bool { return o.Name == v.Name }); i >= 0 {
			env[i] = v
			return
		}
		env = append(env, v)
	}
	if in.pod.Namespace != "" {
		set(corev1.EnvVar{Name: "NAMESPACE", Value: in.pod.Namespace})
	} else {
		set(fromField("NAMESPACE", "metadata.namespace"))
	}
	if s.TrustAnchors != "" {
		set(corev1.EnvVar{Name: "DAPR_TRUST_ANCHORS", Value: s.TrustAnchors})
	}
	set(fromField("POD_NAME", "metadata.name"))
	set(corev1.EnvVar{Name: "DAPR_CONTROLPLANE_NAMESPACE", Value: s.Namespace})
	set(corev1.EnvVar{Name: "DAPR_CONTROLPLANE_TRUST_DOMAIN", Value: s.TrustDomain})
	if s.HostIP {
		set(fromField("DAPR_HOST_IP", "status.podIP"))
	}
	var names []string
	for _, v := range in.ownVariables() {
		set(v)
		if !slices.Contains(names, v.Name) {
			names = append(names, v.Name)
		}
	}
	if len(names) > 0 {
		// Components may only refer to these variables.
		set(corev1.EnvVar{Name: "DAPR_ENV_KEYS", Value: strings.Join(names, " ")})
	}
	if in.APITokenSecret != "" {
		set(fromSecret("DAPR_API_TOKEN", in.APITokenSecret, "token"))
	}
	if in.AppTokenSecret != "" {
		set(fromSecret("APP_API_TOKEN", in.AppTokenSecret, "token"))
	}
	if mode := in.joinMode(); mode != "" {
		// A variable, because an older sidecar would refuse an unknown flag.
		set(corev1.EnvVar{Name: joinapi.Variable, Value: mode})
	}
	if limit := in.sharedMemory(); limit > 0 {
		set(corev1.EnvVar{Name: podapi.MemoryLimitVariable, Value: strconv.FormatInt(limit, 10)})
	}
	if in.hasComponents() {
		set(corev1.EnvVar{Name: socketsVariable, Value: in.ComponentsSocketsFolder})
	}
	return env
}

// sharedMemory returns the pod-level memory limit in bytes, or 0 if there is none or the sidecar has its own.
func (in *injection) sharedMemory() int64 {
	hasOwn := in.MemoryLimit != nil && !in.MemoryLimit.IsZero()
	if hasOwn || in.pod.Spec.Resources == nil {
		return 0
	}
	return in.pod.Spec.Resources.Limits.Memory().Value()
}

func fromField(variable, path string) corev1.EnvVar {
	return corev1.EnvVar{Name: variable, ValueFrom: &corev1.EnvVarSource{
		FieldRef: &corev1.ObjectFieldSelector{APIVersion: "v1", FieldPath: path},
	}}
}

func probe(t ProbeTimes, h corev1.ProbeHandler) *corev1.Probe {
	return &corev1.Probe{
		ProbeHandler:        h,
		InitialDelaySeconds: t.Delay, TimeoutSeconds: t.Timeout, PeriodSeconds: t.Period, FailureThreshold: t.Threshold,
	}
}

func (in *injection) resources() corev1.ResourceRequirements {
	var r corev1.ResourceRequirements
	cpu := cmp.Or(in.CPURequest, in.defaultRequest(in.settings.CPURequest, in.CPULimit))
	memory := cmp.Or(in.MemoryRequest, in.defaultRequest(in.settings.MemoryRequest, in.MemoryLimit))
	in.setResource(&r, corev1.ResourceCPU, "cpu", cpu, in.CPULimit)
	in.setResource(&r, corev1.ResourceMemory, "memory", memory, in.MemoryLimit)
	return r
}

// defaultRequest returns nil if the pod has decided: Kubernetes takes a limit as the request, and the containers of a
// pod with resources of its own may not request more than it has.
func (in *injection) defaultRequest(request resource.Quantity, limit *resource.Quantity) *resource.Quantity {
	if request.IsZero() || limit != nil || in.pod.Spec.Resources != nil {
		return nil
	}
	return &request
}

func (in *injection) setResource(r *corev1.ResourceRequirements, name corev1.ResourceName, short string, request, limit *resource.Quantity) {
	if request != nil && limit != nil && request.Cmp(*limit) > 0 {
		in.warn("annotation %ssidecar-%s-request %q is ignored: it is higher than %ssidecar-%s-limit %q",
			Prefix, short, request.String(), Prefix, short, limit.String())
		request = nil
	}
	set := func(list *corev1.ResourceList, q *resource.Quantity) {
		if q == nil {
			return
		}
		if *list == nil {
			*list = corev1.ResourceList{}
		}
		(*list)[name] = *q
	}
	set(&r.Requests, request)
	set(&r.Limits, limit)
}

// securityContext omits the fields that the pod's operating system does not support.
func (in *injection) securityContext() *corev1.SecurityContext {
	s := &in.settings
	var sc corev1.SecurityContext
	var system corev1.OSName
	if in.pod.Spec.OS != nil {
		system = in.pod.Spec.OS.Name
	}
	sc.RunAsNonRoot = &s.RunAsNonRoot
	if system != corev1.Windows {
		escalation := false
		sc.AllowPrivilegeEscalation = &escalation
		sc.ReadOnlyRootFilesystem = &s.ReadOnlyRootFilesystem
		sc.RunAsUser, sc.RunAsGroup = s.RunAsUser, s.RunAsGroup
		if s.RunAsUser != nil && *s.RunAsUser == 0 {
			sc.RunAsNonRoot = &escalation // root with RunAsNonRoot could not start
		}
		if s.DropAllCapabilities {
			sc.Capabilities = &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}}
		}
		if profile := cmp.Or(in.SeccompProfile, defaultSeccomp(&in.pod.Spec)); profile != "" {
			sc.SeccompProfile = &corev1.SeccompProfile{Type: profile}
		}
	}
	if system != corev1.Linux && in.addsCertificates() {
		// On Windows only administrators may add certificates.
		admin := "ContainerAdministrator"
		sc.WindowsOptions = &corev1.WindowsSecurityContextOptions{RunAsUserName: &admin}
	}
	return &sc
}

// defaultSeccomp returns a profile if the pod confines its containers one by one, because the Pod Security Standard
// "restricted" then demands one of the sidecar too. Other pods get none: OpenShift's anyuid refuses every profile.
func defaultSeccomp(pod *corev1.PodSpec) corev1.SeccompProfileType {
	if pod.SecurityContext != nil && pod.SecurityContext.SeccompProfile != nil {
		return ""
	}
	for _, c := range pod.Containers {
		sc := c.SecurityContext
		if sc != nil && sc.SeccompProfile != nil && sc.SeccompProfile.Type != corev1.SeccompProfileTypeUnconfined {
			return corev1.SeccompProfileTypeRuntimeDefault
		}
	}
	return ""
}

func (in *injection) addsCertificates() bool {
	return slices.ContainsFunc(in.Env, func(v corev1.EnvVar) bool { return v.Name == "SSL_CERT_DIR" })
}
