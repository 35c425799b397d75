package migration

import (
	"context"
	"fmt"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/hyperdapr/dapr/pkg/text/printable"
)

const releaseAnnotation = "meta.helm.sh/release-name"

// checkOwner returns what the user must do if something else than a Helm release of our name manages Dapr's operator,
// and would put Dapr back. hasRelease says whether the namespace has such a release.
func checkOwner(ctx context.Context, cluster dynamic.Interface, operator metav1.Object, hasRelease bool) error {
	namespace, labels, annotations := operator.GetNamespace(), operator.GetLabels(), operator.GetAnnotations()
	reinstall := fmt.Sprintf("helm install dapr dapr/dapr -n %s --version VERSION -f VALUES", namespace)
	afterwards := `Afterwards, point it at this project's chart, with the values.yaml in the migration's directory`
	refuse := func(lines ...string) error { return printable.KeepLines(fmt.Errorf("%s", strings.Join(lines, "\n  "))) }

	extension, err := azureExtension(ctx, cluster)
	if err != nil {
		return err
	}
	if extension != "" {
		return refuse("this is the Dapr extension of AKS, which Azure would put back. Turn it into a Helm release first:",
			fmt.Sprintf(`1. Save its values with "helm get values %s -n %s", and its certificates with "dapr mtls export".`, extension, namespace),
			`2. Save its jobs with the "dapr scheduler export -k" of Dapr's CLI, and your Components and other resources with kubectl.`,
			fmt.Sprintf(`3. Delete it with "az k8s-extension delete --name %s". Pods that start before step 4 get no sidecar.`, extension),
			fmt.Sprintf(`4. Run %q, with the same version, and the certificates as dapr_sentry.tls. Its scheduler uses the volumes that are left.`, reinstall),
			`5. Run "dapr migrate -k" again`)
	}
	if name, where := labels["helm.toolkit.fluxcd.io/name"], labels["helm.toolkit.fluxcd.io/namespace"]; name != "" {
		kind := schema.GroupVersionResource{Group: "helm.toolkit.fluxcd.io", Version: "v2", Resource: "helmreleases"}
		owner, err := cluster.Resource(kind).Namespace(where).Get(ctx, name, metav1.GetOptions{})
		if gone(err) != nil {
			return fmt.Errorf("read Flux's HelmRelease %s/%s: %w", where, name, err)
		}
		if err == nil && !suspended(owner) {
			return refuse("Flux owns Dapr's release, and would put it back:",
				fmt.Sprintf(`1. Set "suspend: true" in the spec of the HelmRelease %s/%s, in your repository.`, where, name),
				`2. Run "dapr migrate -k" again.`, "3. "+afterwards+", and resume it")
		}
	}
	switch other := annotations[releaseAnnotation]; {
	case other == release && hasRelease:
		return nil
	case other != "" && other != release:
		return refuse(fmt.Sprintf("Dapr's Helm release is named %s, and this program manages only one named dapr. Renaming it restarts no pod:", other),
			fmt.Sprintf(`1. Run %q, with the version and values that it has now.`, reinstall+" --take-ownership"),
			fmt.Sprintf(`2. Forget the old name with "kubectl delete secret -n %s -l owner=helm,name=%s". Do not uninstall it.`, namespace, other),
			`3. Run "dapr migrate -k" again`)
	}
	tool := "another tool than Helm"
	if annotations["argocd.argoproj.io/tracking-id"] != "" || labels["argocd.argoproj.io/instance"] != "" {
		tool = "Argo CD"
	}
	return refuse(fmt.Sprintf("Dapr was installed by %s, which would put it back:", tool),
		`1. Stop that tool from applying Dapr, without deleting anything. In Argo CD, turn off the Application's automated sync in your repository.`,
		fmt.Sprintf(`2. Make it a Helm release with %q, with the version and values that it has now.`, reinstall+" --take-ownership"),
		`3. Run "dapr migrate -k" again.`, "4. "+afterwards+", and let it sync again")
}

func suspended(helmRelease *unstructured.Unstructured) bool {
	is, _, _ := unstructured.NestedBool(helmRelease.Object, "spec", "suspend")
	return is
}

// azureExtension returns the name of the cluster extension that installs Dapr, on AKS or with Azure Arc, or "".
func azureExtension(ctx context.Context, cluster dynamic.Interface) (string, error) {
	for _, group := range []string{"aks.clusterconfig.azure.com", "clusterconfig.azure.com"} {
		list, err := cluster.Resource(schema.GroupVersionResource{Group: group, Version: "v1beta1", Resource: "extensionconfigs"}).List(ctx, metav1.ListOptions{})
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return "", fmt.Errorf("look for the Dapr extension of AKS: %w", err)
		}
		for _, o := range list.Items {
			if kind, _, _ := unstructured.NestedString(o.Object, "spec", "extensionType"); strings.EqualFold(kind, "microsoft.dapr") {
				return o.GetName(), nil
			}
		}
	}
	return "", nil
}
