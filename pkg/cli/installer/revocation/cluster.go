package revocation

import (
	"bytes"
	"context"
	"encoding/pem"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/portforward"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/security"
)

// secretReload exceeds the interval at which sentry reads its Secret.
const secretReload = 15 * time.Second

// servicePorts are the names of the TLS ports of the control plane's pods, by their label "app".
var servicePorts = map[string]string{
	security.Sentry: "grpc", "dapr-sidecar-injector": "https", "dapr-operator": "api", "dapr-placement-server": "api", kubernetes.Scheduler: "api",
}

var internalPortFlag = regexp.MustCompile(`-dapr-internal-grpc-port[= ](\d{1,5})\b`)

type cluster struct {
	*kubernetes.Client

	mtls kubernetes.MTLS
}

// InCluster returns the authority of a cluster. Its processes are the control plane and the sidecars of all namespaces.
func InCluster(ctx context.Context, client *kubernetes.Client, m kubernetes.MTLS) (*Installation, error) {
	sentry, err := client.Clientset.AppsV1().Deployments(m.Namespace).Get(ctx, security.Sentry, metav1.GetOptions{})
	if err != nil {
		return nil, fmt.Errorf("read the Deployment %s: %w", security.Sentry, err)
	}
	if sentry.Status.ReadyReplicas == 0 {
		return nil, fmt.Errorf(`%s is not ready, so no sidecar would get a new certificate; run "dapr doctor -k"`, security.Sentry)
	}
	flag := func(name, byDefault string) string {
		for _, container := range sentry.Spec.Template.Spec.Containers {
			for _, arg := range container.Args {
				if value, ok := strings.CutPrefix(arg, name+"="); ok {
					return value
				}
			}
		}
		return byDefault
	}
	c := cluster{client, m}
	return &Installation{
		Sentry: security.ID{TrustDomain: m.TrustDomain, Namespace: m.Namespace, AppID: security.Sentry},
		jwtKey: flag("--jwt-key-filename", defaultJWTKey), jwks: flag("--jwks-filename", defaultJWKS),
		update: c.update, peers: c.peers, reload: secretReload,
	}, nil
}

func (c cluster) update(ctx context.Context, change func(files) error) error {
	secrets := c.Clientset.CoreV1().Secrets(c.mtls.Namespace)
	return retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		secret, err := secrets.Get(ctx, installation.TrustBundle, metav1.GetOptions{})
		if err != nil {
			return fmt.Errorf("read the Secret %s: %w", installation.TrustBundle, err)
		}
		if len(secret.Data) == 0 {
			return fmt.Errorf("the Secret %s is empty", installation.TrustBundle)
		}
		if err := change(secret.Data); err != nil {
			return err
		}
		if _, err := secrets.Update(ctx, secret, metav1.UpdateOptions{FieldManager: kubernetes.FieldManager}); err != nil {
			return fmt.Errorf("write the Secret %s: %w", installation.TrustBundle, err)
		}
		return nil
	})
}

func (c cluster) peers(ctx context.Context, r record) (all []peer, _ error) {
	services, err := c.Clientset.CoreV1().Pods(c.mtls.Namespace).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the pods of the control plane: %w", err)
	}
	for _, pod := range services.Items {
		if p, ok := c.peerIn(&pod, named(servicePorts[pod.Labels["app"]])); ok {
			p.sentry = pod.Labels["app"] == security.Sentry
			all = append(all, p)
		}
	}
	apps, err := c.Clientset.CoreV1().Pods("").List(ctx, metav1.ListOptions{}) // A sidecar that was added by hand has no label.
	if err != nil {
		return nil, fmt.Errorf("list the pods with a sidecar: %w", err)
	}
	// Without mTLS, a sidecar still has a certificate for the operator.
	allRenewed := time.Since(r.Started) > secretReload+c.mtls.WorkloadTTL/2
	for _, pod := range apps.Items {
		if p, ok := c.peerIn(&pod, internalPort); ok {
			p.mayBeForeign = pod.Labels[inject.LabelInjected] != "true"
			p.mayHideOld = !allRenewed && !createdWithFirstRoot(&pod, r.Next.Anchors)
			all = append(all, p)
		}
	}
	return all, nil
}

func createdWithFirstRoot(pod *corev1.Pod, anchors []byte) bool {
	root, _ := pem.Decode(anchors)
	return root != nil && bytes.Contains(kubernetes.SidecarAnchors(pod), pem.EncodeToMemory(root))
}

// A portFinder returns the TLS port of a container, or 0 if the container is no peer.
type portFinder func(*corev1.Container) int

func named(name string) portFinder {
	return func(c *corev1.Container) int {
		at := slices.IndexFunc(c.Ports, func(p corev1.ContainerPort) bool { return p.Name == name })
		if name == "" || at < 0 {
			return 0
		}
		return int(c.Ports[at].ContainerPort)
	}
}

// internalPort also finds the port of a sidecar whose container declares none. A transfer sidecar serves no peers.
func internalPort(c *corev1.Container) int {
	args := strings.Join(slices.Concat(c.Command, c.Args), " ")
	flag := internalPortFlag.FindStringSubmatch(args)
	if port := named("dapr-internal")(c); port != 0 || flag == nil || strings.Contains(args, "--"+stateapi.ModeFlag) {
		return port
	}
	port, _ := strconv.Atoi(flag[1]) // It has at most five digits.
	return port
}

// peerIn returns the running container with such a port. One that starts later gets the current certificates.
func (c cluster) peerIn(pod *corev1.Pod, portOf portFinder) (peer, bool) {
	if kubernetes.PodEnded(pod) {
		return peer{}, false
	}
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	for _, container := range slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers) {
		port := portOf(&container)
		runs := slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == container.Name && s.State.Running != nil })
		if port == 0 || !runs {
			continue
		}
		return peer{name: pod.Namespace + "/" + pod.Name, dial: func(ctx context.Context) (net.Conn, error) {
			forward, err := portforward.Open(ctx, c.Config(), pod.Namespace, pod.Name)
			if err != nil {
				return nil, err
			}
			return forward.Dial(ctx, port)
		}}, true
	}
	return peer{}, false
}
