package migration

import (
	"context"
	"errors"
	"fmt"
	"strings"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	admission "k8s.io/client-go/applyconfigurations/admissionregistration/v1"
	meta "k8s.io/client-go/applyconfigurations/meta/v1"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// The guard is an admission policy for pods that ask for a sidecar. The API server evaluates it, so it works while no
// injector does. It has one of these rules.
type rule struct{ expression, message string }

const (
	asksForSidecar = `has(object.metadata.annotations) && 'dapr.io/enabled' in object.metadata.annotations &&
		object.metadata.annotations['dapr.io/enabled'].trim().lowerAscii() in ['true', 't', 'yes', 'y', 'on', '1']`
	hasSidecar = `object.spec.containers.exists(c, c.name == 'daprd') ||
		has(object.spec.initContainers) && object.spec.initContainers.exists(c, c.name == 'daprd')`

	holdMessage    = "dapr migrate is replacing the control plane, and admits this pod afterwards. If the command has stopped, run it again"
	sidecarMessage = "dapr migrate admits no pod that asks for a sidecar and gets none"
)

func (m *Migration) guardName() string { return installation.MigrationRecord + "-" + m.Namespace }

func (m *Migration) setGuard(ctx context.Context, r rule) error {
	pods := admission.MatchResources().WithResourceRules(admission.NamedRuleWithOperations().
		WithAPIGroups("").WithAPIVersions("v1").WithResources("pods").WithOperations(admissionv1.Create))
	if m.record.Scope != "" {
		pods.WithNamespaceSelector(meta.LabelSelector().WithMatchLabels(map[string]string{corev1.LabelMetadataName: m.record.Scope}))
	}
	name := m.guardName()
	policy := admission.ValidatingAdmissionPolicy(name).WithSpec(admission.ValidatingAdmissionPolicySpec().
		WithMatchConstraints(pods).
		WithMatchConditions(admission.MatchCondition().WithName("asks-for-a-sidecar").WithExpression(asksForSidecar)).
		WithValidations(admission.Validation().WithExpression(r.expression).WithMessage(r.message).WithReason(metav1.StatusReasonForbidden)))
	binding := admission.ValidatingAdmissionPolicyBinding(name).WithSpec(admission.ValidatingAdmissionPolicyBindingSpec().
		WithPolicyName(name).WithValidationActions(admissionv1.Deny))
	api, options := m.cluster.Clientset.AdmissionregistrationV1(), metav1.ApplyOptions{FieldManager: kubernetes.FieldManager, Force: true}
	_, err := api.ValidatingAdmissionPolicies().Apply(ctx, policy, options)
	if err == nil {
		_, err = api.ValidatingAdmissionPolicyBindings().Apply(ctx, binding, options)
	}
	if err != nil {
		return fmt.Errorf("apply the ValidatingAdmissionPolicy %s: %w", name, err)
	}
	// The API server loads policies in the background.
	return until(ctx, func(ctx context.Context) error {
		_, err := m.cluster.TryInjection(ctx, m.Namespace)
		holds := err != nil && strings.Contains(err.Error(), holdMessage)
		if holds != (r.message == holdMessage) {
			return errors.Join(fmt.Errorf("the API server does not use the ValidatingAdmissionPolicy %s yet", name), err)
		}
		return nil
	})
}

// holdPods refuses all new pods that ask for a sidecar.
func (m *Migration) holdPods(ctx context.Context) error {
	return m.setGuard(ctx, rule{"false", holdMessage})
}

// admitPods refuses only those that have got none.
func (m *Migration) admitPods(ctx context.Context) error {
	if err := m.setGuard(ctx, rule{hasSidecar, sidecarMessage}); err != nil {
		return err
	}
	return m.wakeControllers(ctx)
}

func (m *Migration) removeGuard(ctx context.Context) error {
	api := m.cluster.Clientset.AdmissionregistrationV1()
	err := gone(api.ValidatingAdmissionPolicyBindings().Delete(ctx, m.guardName(), metav1.DeleteOptions{}))
	if err == nil {
		err = gone(api.ValidatingAdmissionPolicies().Delete(ctx, m.guardName(), metav1.DeleteOptions{}))
	}
	if err != nil {
		return fmt.Errorf("delete the ValidatingAdmissionPolicy %s: %w", m.guardName(), err)
	}
	return m.wakeControllers(ctx)
}

// controllers are the kinds whose pods come back when they are deleted.
func controllers() []string { return []string{"replicasets", "statefulsets", "daemonsets"} }

// wakeControllers makes the controllers that lack pods try again at once. After refusals, they wait for up to 16 minutes,
// unless their object changes.
func (m *Migration) wakeControllers(ctx context.Context) error {
	for _, plural := range controllers() {
		kind := m.cluster.Dynamic.Resource(schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: plural})
		list, err := kind.Namespace(m.record.Scope).List(ctx, metav1.ListOptions{})
		if err != nil {
			return fmt.Errorf("list %s: %w", plural, err)
		}
		for _, o := range list.Items {
			if !lacksPods(o.Object) {
				continue
			}
			for _, value := range []string{`"true"`, "null"} {
				patch := []byte(`{"metadata":{"annotations":{"dapr.io/migrating":` + value + `}}}`)
				if _, err := kind.Namespace(o.GetNamespace()).Patch(ctx, o.GetName(), types.MergePatchType, patch, metav1.PatchOptions{}); gone(err) != nil {
					return fmt.Errorf("annotate the %s %s: %w", o.GetKind(), o.GetName(), err)
				}
			}
		}
	}
	return nil
}

// lacksPods reports whether a controller has fewer pods with a sidecar than it should. Its status counts pods that have
// ended, for as long as it cannot create their successors, so only the ready ones count here.
func lacksPods(controller map[string]any) bool {
	sum := func(fields ...[]string) (n int64) {
		for _, field := range fields {
			count, _, _ := unstructured.NestedInt64(controller, field...)
			n += count
		}
		return n
	}
	annotations, _, _ := unstructured.NestedStringMap(controller, "spec", "template", "metadata", "annotations")
	wanted := sum([]string{"spec", "replicas"}, []string{"status", "desiredNumberScheduled"})
	ready := sum([]string{"status", "readyReplicas"}, []string{"status", "numberReady"})
	return inject.Enabled(annotations) && ready < wanted
}
