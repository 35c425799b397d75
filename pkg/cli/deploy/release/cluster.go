package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/podcheck"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// injectorTimeout is how long a new injector may take to become reachable.
const injectorTimeout = time.Minute

// installControlPlane takes the runtime's image from where the project's are, and gives the scheduler the project's StorageClass.
func (d *Deployment) installControlPlane(ctx context.Context) error {
	values, logins, err := d.deliverRuntime(ctx)
	if err != nil {
		return err
	}
	if class := d.plan.SchedulerClass; class != "" {
		values.Put(class, "dapr_scheduler", "cluster", "storageClassName")
	}
	options := installer.InstallOptions{Values: values, Wait: true, Timeout: d.Timeout}
	options.PrepareIn = func(ctx context.Context, namespace string) error { return d.storeLogins(ctx, namespace, logins) }
	_, err = installer.New(d.Cluster).InstallAnywhere(ctx, options, d.UI)
	return err
}

// admitAll checks that the cluster admits the apps' pods with their sidecars, and returns the images of both. It notes the runtime.
func (d *Deployment) admitAll(ctx context.Context) (images []string, err error) {
	for _, deployment := range plan.Deployments(d.plan.Objects) {
		pod, err := d.admit(ctx, deployment)
		if err != nil {
			return nil, err
		}
		d.noteRuntime(pod)
		for _, c := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
			if c.Name == projectchart.AppContainer || c.Name == inject.ContainerName {
				images = append(images, c.Image)
			}
		}
	}
	for i := range d.plan.Migrations {
		images = append(images, d.plan.Migrations[i].Spec.Template.Spec.Containers[0].Image)
	}
	return images, nil
}

// admit returns the pod of a Deployment as the cluster would create it, and fails if the injector does not respond. The
// result has a sidecar only for a user in the group system:masters. Other users get a warning instead, although the pods
// of their Deployments will have one.
func (d *Deployment) admit(ctx context.Context, deployment *unstructured.Unstructured) (*corev1.Pod, error) {
	var typed appsv1.Deployment
	if err := projectchart.Convert(deployment.Object, &typed); err != nil {
		return nil, err
	}
	pod := &corev1.Pod{ObjectMeta: typed.Spec.Template.ObjectMeta, Spec: typed.Spec.Template.Spec}
	pod.GenerateName = typed.Name + "-"
	metav1.SetMetaDataAnnotation(&pod.ObjectMeta, inject.RuntimeAnnotation, "")
	isUserIgnored := false
	// Helm's request shows the other warnings.
	ctx = kubernetes.WithWarnings(ctx, func(text string) { isUserIgnored = isUserIgnored || strings.Contains(text, inject.NoSidecar) })
	ctx, cancel := context.WithTimeout(ctx, injectorTimeout)
	defer cancel()
	for {
		admitted, err := d.Cluster.Clientset.CoreV1().Pods(d.Namespace).Create(ctx, pod, metav1.CreateOptions{DryRun: []string{metav1.DryRunAll}})
		if err == nil && (isUserIgnored || podcheck.Container(admitted, inject.ContainerName) != nil) {
			return admitted, nil
		}
		// A new namespace lacks its service account for a moment, which is a refusal too.
		isRefused := apierrors.IsForbidden(err) && d.hasServiceAccount(ctx)
		isFinal := apierrors.IsInvalid(err) || isRefused
		if !isFinal && backoff.Sleep(ctx, time.Second) {
			continue
		}
		if err == nil {
			err = errors.New(`they would get no sidecar; "dapr doctor -k" says why`)
		}
		return nil, fmt.Errorf("the cluster cannot run the pods of the app %s: %w", typed.Name, err)
	}
}

// hasServiceAccount reports whether the namespace has its default service account, as far as the user can tell.
func (d *Deployment) hasServiceAccount(ctx context.Context) bool {
	_, err := d.Cluster.Clientset.CoreV1().ServiceAccounts(d.Namespace).Get(ctx, "default", metav1.GetOptions{})
	return !apierrors.IsNotFound(err)
}
