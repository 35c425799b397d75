// Package inject decides whether a pod gets a sidecar, and creates the JSON Patch that adds
// it. The injector service and the command "dapr inject" both use it.
package inject

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

// ContainerName is the name of the sidecar's container.
const ContainerName = "daprd"

// NoSidecar begins the webhook's warning to a user whose pods may not have a sidecar.
const NoSidecar = "no sidecar: "

// Labels of a pod with a sidecar.
const (
	LabelInjected = Prefix + "sidecar-injected"
	LabelAppID    = Prefix + "app-id"
	LabelMetrics  = Prefix + "metrics-enabled"
)

// Settings apply to all pods of a cluster. Defaults returns those of the chart.
type Settings struct {
	// Image is the default image of the sidecar. It must contain /daprd. An empty
	// ImagePullPolicy means the cluster's default.
	Image           string
	ImagePullPolicy corev1.PullPolicy
	// ImagePullSecrets name Secrets in the pod's namespace. They are added to the pod's own.
	ImagePullSecrets []string

	// Namespace and TrustDomain identify the control plane. ClusterDomain is the DNS
	// domain of the cluster.
	Namespace     string
	ClusterDomain string
	TrustDomain   string
	// TrustAnchors are the root certificates for sidecars, in PEM.
	TrustAnchors string
	MTLS         bool
	// SentryAddress is the address of the certificate authority; empty: the control plane's
	// sentry.
	SentryAddress string

	// ActorsService is the kind of service that places actors, and ActorsAddress its address:
	// a full address, or NAME:PORT of a control plane service. Without both there are no
	// actors.
	ActorsService, ActorsAddress string
	// RemindersService and RemindersAddress are the same for reminders.
	RemindersService, RemindersAddress string
	// Scheduler is set if the control plane has a scheduler.
	Scheduler bool

	// NativeSidecar is the default of the annotation enable-native-sidecar. It is ignored if
	// the cluster has no native sidecars.
	NativeSidecar              bool
	ClusterLacksNativeSidecars bool

	RunAsNonRoot           bool
	RunAsUser, RunAsGroup  *int64
	ReadOnlyRootFilesystem bool
	DropAllCapabilities    bool
	// CPURequest and MemoryRequest are the requests of a sidecar whose pod sets neither a request nor a limit
	// for it. Zero means none. Without requests, AKS Automatic and GKE Autopilot reserve half a core and 2 GiB.
	CPURequest, MemoryRequest resource.Quantity
	// HostIP passes the pod's address to the sidecar, as DAPR_HOST_IP.
	HostIP bool
	// CommandTolerations mark pods that run on nodes which ignore the arguments of images:
	// their sidecar gets a command instead.
	CommandTolerations []corev1.Toleration

	// Components lists the components in the pod's namespace. They are only needed for the annotation
	// inject-pluggable-components.
	Components []Component
	// Join is set if the pod's namespace allows "dapr run --join".
	Join bool
}

// Defaults returns the settings of the chart. namespace is the control plane's.
func Defaults(image, namespace string) Settings {
	return Settings{
		Image:                  image,
		ImagePullPolicy:        corev1.PullIfNotPresent,
		Namespace:              namespace,
		ClusterDomain:          "cluster.local",
		TrustDomain:            "cluster.local",
		MTLS:                   true,
		ActorsService:          placementService,
		ActorsAddress:          "dapr-placement-server:50005",
		Scheduler:              true,
		RunAsNonRoot:           true,
		ReadOnlyRootFilesystem: true,
		DropAllCapabilities:    true,
		CPURequest:             resource.MustParse("10m"),
		MemoryRequest:          resource.MustParse("64Mi"),
	}
}

// Result is the decision about a pod.
type Result struct {
	// Inject is set if the pod gets a sidecar. Reason explains the decision.
	Inject bool
	Reason string
	// Warnings describe invalid annotations, or why a pod cannot have the sidecar that it asks for, and the fix.
	Warnings []string
	// AppID is empty without a sidecar.
	AppID string
	// Pod is a copy of the pod with the sidecar, or the original pod.
	Pod *corev1.Pod
	// Patch is the difference between both. It is empty if nothing changes. Without Inject, it adapts an
	// earlier injection to a service mesh.
	Patch Patch
}

// Pod decides about a pod without changing it. If the pod's namespace is not set, the sidecar
// reads it when it starts. The only error is an *AppIDError.
func Pod(pod *corev1.Pod, s Settings) (Result, error) {
	if reason := notWanted(pod); reason != "" {
		e := adaptToMesh(pod)
		return Result{Reason: reason, Pod: e.pod, Patch: e.patch}, nil
	}
	c, warnings := Read(pod.Annotations)
	if needsWindows(&pod.Spec) && c.Image == "" {
		return Result{Reason: "the pod runs on Windows", Warnings: []string{noImageForWindows}, Pod: pod}, nil
	}
	if c.AppID == "" {
		warnings = append(warnings, nameForAppID(pod, c))
	}
	if c.AppID != podNameReference {
		if err := CheckAppID(c.AppID); err != nil {
			return Result{Reason: err.Error(), Warnings: warnings, Pod: pod}, err
		}
	}
	in := &injection{Config: c, settings: s, edit: edit{pod: pod.DeepCopy()}, warnings: warnings}
	in.run()
	reason := fmt.Sprintf("annotation %s is %q", Prefix+"enabled", pod.Annotations[Prefix+"enabled"])
	if transferPlaceholder(pod) >= 0 {
		reason = "the pod exports or imports the state of its app"
	}
	return Result{
		Inject:   true,
		Reason:   reason,
		Warnings: in.warnings,
		AppID:    c.AppID,
		Pod:      in.pod,
		Patch:    in.patch,
	}, nil
}

// notWanted returns why the pod gets no sidecar, or "" if it gets one.
func notWanted(pod *corev1.Pod) string {
	value, given := pod.Annotations[Prefix+"enabled"]
	switch {
	case transferPlaceholder(pod) >= 0 && !HasSidecar(pod):
		return ""
	case !given:
		return fmt.Sprintf("annotation %senabled is not set", Prefix)
	case !Enabled(pod.Annotations):
		return fmt.Sprintf("annotation %senabled is %q", Prefix, value)
	case HasSidecar(pod):
		return fmt.Sprintf("the pod already has a container %q", ContainerName)
	case len(pod.Spec.Containers) == 0:
		return "there is no container to put a sidecar beside"
	}
	return ""
}

// HasSidecar reports whether a pod has the sidecar's container, native or not.
func HasSidecar(pod *corev1.Pod) bool {
	for _, list := range [][]corev1.Container{pod.Spec.Containers, pod.Spec.InitContainers} {
		for i := range list {
			if list[i].Name == ContainerName {
				return true
			}
		}
	}
	return false
}

// injection adds the sidecar to one pod.
type injection struct {
	*Config
	edit
	settings Settings
	warnings []string
	// native is set if the sidecar becomes an init container that keeps running.
	native bool
}

func (in *injection) warn(format string, args ...any) {
	in.warnings = append(in.warnings, fmt.Sprintf(format, args...))
}

func (in *injection) run() {
	for _, name := range in.settings.ImagePullSecrets {
		in.addPullSecret(name)
	}
	if i := transferPlaceholder(in.pod); i >= 0 {
		in.runTransfer(i)
		return
	}
	if in.joinMode() == joinapi.ModeHolder {
		in.runHolder()
		return
	}
	in.native = in.wantsNative()
	if in.native && hasProxy(in.pod.Spec.Containers) {
		in.native = staysNative(in.pod)
	}
	in.warnPorts()
	in.setLabels()
	sidecar := in.sidecar()
	in.addVolumes(&sidecar)
	in.addComponents(&sidecar)
	in.addMounts(&sidecar)
	in.setUpApp()
	if in.native {
		// After the pod's own init containers, which may write files that the sidecar
		// mounts.
		in.addInitContainer(sidecar)
	} else {
		in.addContainer(sidecar)
	}
}

func (in *injection) wantsNative() bool {
	wanted := in.settings.NativeSidecar
	if in.EnableNativeSidecar != nil {
		wanted = *in.EnableNativeSidecar
	}
	if wanted && in.settings.ClusterLacksNativeSidecars {
		if in.EnableNativeSidecar != nil {
			in.warn("annotation %senable-native-sidecar is ignored: native sidecars need Kubernetes 1.29 or later", Prefix)
		}
		return false
	}
	return wanted
}

// setLabels adds the labels by which other tools find pods with a sidecar.
func (in *injection) setLabels() {
	in.label(LabelInjected, "true")
	if in.AppID != podNameReference {
		in.label(LabelAppID, in.AppID)
		// Sentry only reads the current name of the annotation.
		if in.pod.Annotations[Prefix+"app-id"] == "" && in.pod.Name != in.AppID {
			in.annotate(Prefix+"app-id", in.AppID)
		}
	}
	in.label(LabelMetrics, fmt.Sprint(in.EnableMetrics))
}

// setUpApp sets the sidecar's ports as environment variables of the app's containers.
func (in *injection) setUpApp() {
	for i := range in.pod.Spec.Containers {
		if in.isComponent(in.pod.Spec.Containers[i].Name) {
			continue
		}
		in.env(i, "DAPR_HTTP_PORT", fmt.Sprint(httpPort))
		in.env(i, "DAPR_GRPC_PORT", fmt.Sprint(in.GRPCPort))
		in.env(i, "APP_PROTOCOL", in.AppProtocol)
		if in.UnixDomainSocketPath != "" {
			in.mount(i, corev1.VolumeMount{Name: socketVolume, MountPath: in.UnixDomainSocketPath})
		}
	}
}
