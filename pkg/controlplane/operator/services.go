package operator

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"

	"github.com/hyperdapr/dapr/pkg/controlplane/kubeapi"
	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
	"github.com/hyperdapr/dapr/pkg/telemetry"
)

// services maintains a headless Service named APP-ID-dapr for every workload with a
// sidecar. Sidecars resolve this name to call the app.
type services struct {
	c         *cluster
	log       *slog.Logger
	workloads map[schema.GroupVersionKind]cache.SharedIndexInformer
	existing  cache.SharedIndexInformer // the Services with serviceLabel
	queue     workqueue.TypedRateLimitingInterface[workloadKey]
	*serviceMetrics
}

// serviceMetrics outlive a leader's term.
type serviceMetrics struct {
	created, updated, deleted *prometheus.CounterVec
	appIDs                    telemetry.Label
}

type workloadKey struct {
	kind            schema.GroupVersionKind
	namespace, name string
}

// byController is the name of the index of Services by the UID of their owner.
const byController = "controller"

// serviceLabel marks the Services that the operator maintains.
const serviceLabel = "dapr.io/enabled"

func newServiceMetrics(r prometheus.Registerer) *serviceMetrics {
	counter := func(what string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "dapr_operator_service_" + what + "_total", Help: "Services of apps that were " + what + ".",
		}, []string{"app_id"})
		r.MustRegister(v)
		return v
	}
	return &serviceMetrics{created: counter("created"), updated: counter("updated"), deleted: counter("deleted")}
}

func newServices(c *cluster, o options, log *slog.Logger, metrics *serviceMetrics) *services {
	s := &services{
		c: c, log: log, serviceMetrics: metrics, workloads: make(map[schema.GroupVersionKind]cache.SharedIndexInformer),
		queue: workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedControllerRateLimiter[workloadKey]()),
	}
	s.existing = kubeapi.Informer(c.services.Where(serviceLabel+"=true"), c.namespace, 0, log, func(*corev1.Service) {})
	// These calls only fail after the informer has started.
	_ = s.existing.AddIndexers(cache.Indexers{byController: func(o any) ([]string, error) {
		owner := metav1.GetControllerOf(o.(*corev1.Service))
		if owner == nil {
			return nil, nil
		}
		return []string{string(owner.UID)}, nil
	}})
	// Restore Services that somebody else changed or deleted. New ones are checked too: the
	// app id may have changed before the informer knew the Service of the old one.
	_, _ = s.existing.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: s.enqueueOwner, UpdateFunc: func(_, o any) { s.enqueueOwner(o) }, DeleteFunc: s.enqueueOwner,
	})
	kinds := []workloadKind{deploymentKind, statefulSetKind}
	if o.rollouts {
		kinds = append(kinds, rolloutKind)
	}
	for _, kind := range kinds {
		informer := kubeapi.Informer(kubeapi.Of[workload](c.client, kind.Group, kind.Version, kind.plural), c.namespace, resync, log, (*workload).shrink)
		enqueue := func(o any) {
			if w, ok := o.(*workload); ok {
				s.queue.Add(workloadKey{kind.GroupVersionKind, w.Namespace, w.Name})
			}
		}
		_, _ = informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: enqueue, UpdateFunc: func(_, o any) { enqueue(o) },
		})
		s.workloads[kind.GroupVersionKind] = informer
	}
	return s
}

func (s *services) enqueueOwner(o any) {
	if gone, ok := o.(cache.DeletedFinalStateUnknown); ok {
		o = gone.Obj
	}
	svc, ok := o.(*corev1.Service)
	if !ok {
		return
	}
	if owner := metav1.GetControllerOf(svc); owner != nil {
		kind := schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind)
		if s.workloads[kind] != nil {
			s.queue.Add(workloadKey{kind, svc.Namespace, owner.Name})
		}
	}
}

// run maintains the Services until the context ends.
func (s *services) run(ctx context.Context) {
	var informers sync.WaitGroup
	defer informers.Wait()
	context.AfterFunc(ctx, s.queue.ShutDown)
	informers.Go(func() { s.existing.RunWithContext(ctx) })
	if !cache.WaitForCacheSync(ctx.Done(), s.existing.HasSynced) {
		return // the context has ended
	}
	for _, informer := range s.workloads {
		informers.Go(func() { informer.RunWithContext(ctx) })
	}
	for {
		w, shutdown := s.queue.Get()
		if shutdown {
			return
		}
		if err := s.reconcile(ctx, w); err != nil {
			if ctx.Err() == nil {
				s.log.Warn(fmt.Sprintf("updating the Service of %s %s/%s failed; retrying", w.kind.Kind, w.namespace, w.name), "error", err)
			}
			s.queue.AddRateLimited(w)
		} else {
			s.queue.Forget(w)
		}
		s.queue.Done(w)
	}
}

// reconcile creates, updates or deletes the Service of a workload. Kubernetes deletes
// the Service of a deleted workload.
func (s *services) reconcile(ctx context.Context, key workloadKey) error {
	item, exists, err := s.workloads[key.kind].GetIndexer().GetByKey(key.namespace + "/" + key.name)
	if err != nil || !exists {
		return err
	}
	w := item.(*workload)
	if err := s.removeOthers(ctx, w); err != nil {
		return err
	}
	if !inject.Enabled(w.annotations()) {
		return nil
	}
	want, err := wanted(w, key.kind)
	if err != nil {
		s.log.Warn(fmt.Sprintf("%s %s/%s gets no Service", key.kind.Kind, w.Namespace, w.Name), "error", err)
		return nil // a retry would fail again
	}
	item, exists, err = s.existing.GetIndexer().GetByKey(want.Namespace + "/" + want.Name)
	if err != nil {
		return err
	}
	have, _ := item.(*corev1.Service)
	if err := s.narrow(ctx, w, have, want); err != nil {
		return err
	}
	if exists {
		return s.update(ctx, w, have, want)
	}
	_, err = s.c.services.Create(ctx, want.Namespace, want)
	switch {
	case apierrors.IsAlreadyExists(err): // it has no label, or the informer is late
		have, err := s.c.services.Get(ctx, want.Namespace, want.Name)
		if err != nil {
			return err
		}
		return s.update(ctx, w, have, want)
	case err == nil:
		s.created.WithLabelValues(s.appIDs.Limit(inject.AppID(w.annotations()))).Inc()
	}
	return err
}

// narrow adds the injector's label to the selector, so that it differs from that of the app's own Service: AKS
// Automatic refuses equal ones. It waits until no sidecar would drop out. have is nil if there is no Service yet.
func (s *services) narrow(ctx context.Context, w *workload, have, want *corev1.Service) error {
	if !w.labelsNewPods() {
		return nil
	}
	narrowed := merged(want.Spec.Selector, map[string]string{inject.LabelInjected: "true"})
	if have == nil || !maps.Equal(have.Spec.Selector, narrowed) {
		selector := labels.Set(want.Spec.Selector).String() + ",!" + inject.LabelInjected
		unlabelled, err := s.c.pods.List(ctx, w.Namespace, metav1.ListOptions{LabelSelector: selector})
		if err != nil {
			return fmt.Errorf("list its pods: %w", err)
		}
		for i := range unlabelled.Items {
			pod := &unlabelled.Items[i]
			if inject.HasSidecar(pod) && pod.DeletionTimestamp == nil && !hasEnded(pod) {
				return nil // the workload's status changes when the pod is replaced
			}
		}
	}
	want.Spec.Selector = narrowed
	return nil
}

// update changes an existing Service to the wanted state.
func (s *services) update(ctx context.Context, w *workload, have, want *corev1.Service) error {
	updated := have.DeepCopy()
	if have.Labels[joinapi.HolderLabel] != "" {
		// "dapr run --join" has created it while the app was not deployed.
		delete(updated.Labels, joinapi.HolderLabel)
		updated.OwnerReferences = want.OwnerReferences
	}
	if !metav1.IsControlledBy(updated, w) {
		s.log.Warn(fmt.Sprintf("%s/%s gets no Service: the Service %q exists and belongs to something else; give the app another dapr.io/app-id", w.Namespace, w.Name, want.Name))
		return nil
	}
	updated.Labels, updated.Annotations = merged(updated.Labels, want.Labels), merged(have.Annotations, want.Annotations)
	updated.Spec.Selector, updated.Spec.Ports = want.Spec.Selector, want.Spec.Ports
	if reflect.DeepEqual(have, updated) {
		return nil
	}
	_, err := s.c.services.Update(ctx, have.Namespace, have.Name, updated)
	if err == nil {
		s.updated.WithLabelValues(s.appIDs.Limit(inject.AppID(w.annotations()))).Inc()
	}
	return err
}

// removeOthers deletes the workload's Services of an earlier app id, or all of them if
// the workload no longer has a sidecar.
func (s *services) removeOthers(ctx context.Context, w *workload) error {
	items, err := s.existing.GetIndexer().ByIndex(byController, string(w.UID))
	if err != nil {
		return err
	}
	keep := ""
	if inject.Enabled(w.annotations()) {
		keep = inject.AppID(w.annotations()) + "-dapr"
	}
	for _, item := range items {
		have := item.(*corev1.Service)
		if have.Name == keep {
			continue
		}
		err := s.c.services.Delete(ctx, have.Namespace, have.Name)
		switch {
		case err == nil:
			s.deleted.WithLabelValues(s.appIDs.Limit(strings.TrimSuffix(have.Name, "-dapr"))).Inc()
		case !apierrors.IsNotFound(err):
			return err
		}
	}
	return nil
}

// wanted returns the Service for a workload, according to its annotations.
func wanted(w *workload, kind schema.GroupVersionKind) (*corev1.Service, error) {
	annotations := w.annotations()
	config, _ := inject.Read(annotations)
	appID := inject.AppID(annotations)
	if appID == "" {
		return nil, fmt.Errorf("annotation dapr.io/app-id is missing: every pod would be an app of its own")
	}
	if err := inject.CheckAppID(appID); err != nil {
		return nil, err
	}
	selector := w.Spec.Selector.MatchLabels
	if len(selector) == 0 {
		return nil, fmt.Errorf("spec.selector.matchLabels is empty")
	}
	serviceAnnotations := map[string]string{"dapr.io/app-id": appID}
	if config.EnableMetrics {
		maps.Copy(serviceAnnotations, map[string]string{
			"prometheus.io/probe": "true", "prometheus.io/scrape": "true", "prometheus.io/path": "/",
			"prometheus.io/port": strconv.Itoa(int(config.MetricsPort)),
		})
	}
	for pair := range strings.SplitSeq(annotations["dapr.io/sidecar-svc-annotations"], ",") {
		if k, v, ok := strings.Cut(pair, "="); ok {
			serviceAnnotations[strings.TrimSpace(k)] = strings.TrimSpace(v)
		}
	}
	port := func(name string, port, target int32) corev1.ServicePort {
		return corev1.ServicePort{Name: name, Protocol: corev1.ProtocolTCP, Port: port, TargetPort: intstr.FromInt32(target)}
	}
	return &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{
			Name: appID + "-dapr", Namespace: w.Namespace, Labels: map[string]string{serviceLabel: "true"}, Annotations: serviceAnnotations,
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(w, kind)},
		},
		Spec: corev1.ServiceSpec{
			ClusterIP: corev1.ClusterIPNone, Selector: selector,
			Ports: []corev1.ServicePort{
				port("dapr-http", 80, 3500), port("dapr-grpc", config.GRPCPort, config.GRPCPort),
				port("dapr-internal", config.InternalGRPCPort, config.InternalGRPCPort), port("dapr-metrics", config.MetricsPort, config.MetricsPort),
			},
		},
	}, nil
}

// merged returns a copy of have with the entries of want added.
func merged(have, want map[string]string) map[string]string {
	out := maps.Clone(have)
	if out == nil {
		out = make(map[string]string, len(want))
	}
	maps.Copy(out, want)
	return out
}
