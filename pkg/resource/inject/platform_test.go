package inject

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/yaml"
)

// podWith returns a pod that asks for a sidecar. spec is YAML, and annotations are pairs without the prefix.
func podWith(t *testing.T, spec string, annotations ...string) *corev1.Pod {
	t.Helper()
	pod := annotated(map[string]string{"enabled": "true", "app-id": "a"})
	for pair := range slices.Chunk(annotations, 2) {
		pod.Annotations[Prefix+pair[0]] = pair[1]
	}
	require.NoError(t, yaml.UnmarshalStrict([]byte(spec), &pod.Spec))
	return pod
}

// admit decides about a pod as the chart's injector does, and checks the patch.
func admit(t *testing.T, pod *corev1.Pod) Result {
	t.Helper()
	s := Defaults("daprd:1", "dapr-system")
	s.NativeSidecar = true
	given, err := json.Marshal(pod)
	require.NoError(t, err)
	r, err := Pod(pod, s)
	require.NoError(t, err)
	requireSame(t, given, pod)
	if len(r.Patch) > 0 {
		given = apply(t, given, r.Patch)
	}
	requireSame(t, given, r.Pod)
	return r
}

func sidecarIn(t *testing.T, pod *corev1.Pod) corev1.Container {
	t.Helper()
	all := slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
	all = slices.DeleteFunc(all, func(c corev1.Container) bool { return c.Name != ContainerName })
	require.Len(t, all, 1)
	return all[0]
}

func TestSidecarNeverWaitsForALaterProxy(t *testing.T) {
	ordinary := func(name string) func(*corev1.PodSpec) {
		return func(p *corev1.PodSpec) { p.Containers = append(p.Containers, corev1.Container{Name: name}) }
	}
	for name, tt := range map[string]struct {
		spec           string
		annotations    []string
		mesh           func(*corev1.PodSpec)
		native, delays bool
	}{
		"Istio":               {mesh: ordinary("istio-proxy")},
		"Linkerd":             {mesh: ordinary("linkerd-proxy"), spec: "initContainers: [{name: prepare}]"},
		"a Job":               {mesh: ordinary("istio-proxy"), spec: "restartPolicy: OnFailure", native: true},
		"a pod that insists":  {mesh: ordinary("istio-proxy"), annotations: []string{"enable-native-sidecar", "true"}, native: true},
		"any other container": {mesh: ordinary("logs"), native: true, delays: true},
		"a native proxy": {native: true, delays: true, mesh: func(p *corev1.PodSpec) {
			p.InitContainers = slices.Insert(p.InitContainers, 0, corev1.Container{Name: "istio-proxy"})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			meshFirst := podWith(t, tt.spec, tt.annotations...)
			tt.mesh(&meshFirst.Spec)
			meshLast := admit(t, podWith(t, tt.spec, tt.annotations...)).Pod
			tt.mesh(&meshLast.Spec)
			for _, pod := range []*corev1.Pod{meshFirst, meshLast} {
				pod = admit(t, pod).Pod
				sidecar := sidecarIn(t, pod)
				last := pod.Spec.Containers[len(pod.Spec.Containers)-1]
				require.Equal(t, tt.native, last.Name != ContainerName)
				require.Equal(t, tt.native, sidecar.RestartPolicy != nil)
				require.Equal(t, tt.delays, sidecar.StartupProbe != nil)
				require.Empty(t, admit(t, pod).Patch)
			}
		})
	}
}

func TestAdaptedSidecarKeepsTheChangesOfTheMesh(t *testing.T) {
	pod := admit(t, podWith(t, "")).Pod
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "istio-proxy"})
	pod.Spec.InitContainers[0].ReadinessProbe.HTTPGet.Port = intstr.FromInt32(15020)
	require.Equal(t, 15020, sidecarIn(t, admit(t, pod).Pod).ReadinessProbe.HTTPGet.Port.IntValue())

	delete(pod.Labels, LabelInjected)
	require.Empty(t, admit(t, pod).Patch, "the pod's author has written this sidecar")
}

func TestSeccompFollowsThePod(t *testing.T) {
	const confined = "containers: [{name: app, securityContext: {seccompProfile: {type: Localhost}}}]"
	for spec, want := range map[string]*corev1.SeccompProfile{
		"":       nil,
		confined: {Type: corev1.SeccompProfileTypeRuntimeDefault},
		confined + "\nsecurityContext: {seccompProfile: {type: Localhost}}":                nil,
		"containers: [{name: app, securityContext: {seccompProfile: {type: Unconfined}}}]": nil,
	} {
		require.Equal(t, want, sidecarIn(t, admit(t, podWith(t, spec)).Pod).SecurityContext.SeccompProfile, spec)
	}
}

func TestDefaultRequests(t *testing.T) {
	for want, pod := range map[string]*corev1.Pod{
		`{"requests":{"cpu":"10m","memory":"64Mi"}}`:           podWith(t, ""),
		`{"requests":{"cpu":"1","memory":"64Mi"}}`:             podWith(t, "", "sidecar-cpu-request", "1"),
		`{"limits":{"memory":"1Gi"},"requests":{"cpu":"10m"}}`: podWith(t, "", "sidecar-memory-limit", "1Gi"),
		`{}`: podWith(t, "resources: {requests: {cpu: 1}}"),
	} {
		got, err := json.Marshal(sidecarIn(t, admit(t, pod).Pod).Resources)
		require.NoError(t, err)
		require.JSONEq(t, want, string(got))
	}
}

func TestWindowsPodsGetNoSidecarForLinux(t *testing.T) {
	term := func(operator, values string) string {
		return "{matchExpressions: [{key: kubernetes.io/os, operator: " + operator + ", values: [" + values + "]}]}"
	}
	required := func(terms string) string {
		return "affinity: {nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [" + terms + "]}}}"
	}
	for _, spec := range []string{
		"os: {name: windows}", "nodeSelector: {kubernetes.io/os: windows}", "nodeSelector: {beta.kubernetes.io/os: windows}",
		"nodeSelector: {node.kubernetes.io/windows-build: 10.0.20348}", required(term("In", "windows")), required(term("NotIn", "linux")),
	} {
		r := admit(t, podWith(t, spec))
		require.False(t, HasSidecar(r.Pod), spec)
		require.Equal(t, []string{noImageForWindows}, r.Warnings, spec)
		require.True(t, admit(t, podWith(t, spec, "sidecar-image", "mine:1")).Inject, spec)
	}
	for _, spec := range []string{
		"os: {name: linux}", "nodeSelector: {kubernetes.io/os: linux}", required(""), required(term("In", "windows, linux")),
		required(term("NotIn", "windows")), required(term("In", "windows") + ", " + term("In", "linux")),
	} {
		require.True(t, admit(t, podWith(t, spec)).Inject, spec)
	}
}

func TestOnlyANativeSidecarOnLinuxHasAPreStopHook(t *testing.T) {
	const app = "containers: [{name: app}]\n"
	native := sidecarIn(t, admit(t, podWith(t, app)).Pod)
	require.Equal(t, []string{"/daprd", "--pre-stop"}, native.Lifecycle.PreStop.Exec.Command)
	require.Contains(t, native.Env, corev1.EnvVar{Name: "DAPR_PRE_STOP_SOCKET", Value: "@dapr-pre-stop"})
	require.Nil(t, sidecarIn(t, admit(t, podWith(t, app, "enable-native-sidecar", "false")).Pod).Lifecycle)
	require.Nil(t, sidecarIn(t, admit(t, podWith(t, app+"os: {name: windows}", "sidecar-image", "own:1")).Pod).Lifecycle)
}

func TestSidecarLearnsOfAMemoryLimitThatItShares(t *testing.T) {
	const limited = "resources: {limits: {memory: 4Gi}}"
	for name, tt := range map[string]struct {
		spec, want  string
		annotations []string
	}{
		"no pod-level resources": {},
		"only a CPU limit":       {spec: "resources: {limits: {cpu: 1}}"},
		"the pod's limit":        {spec: limited, want: "4294967296"},
		"a limit of its own":     {spec: limited, annotations: []string{"sidecar-memory-limit", "2Gi"}},
	} {
		got := ""
		for _, v := range sidecarIn(t, admit(t, podWith(t, tt.spec, tt.annotations...)).Pod).Env {
			if v.Name == "DAPR_POD_MEMORY_LIMIT" {
				got = v.Value
			}
		}
		require.Equal(t, tt.want, got, name)
	}
}
