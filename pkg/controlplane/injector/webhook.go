package injector

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"mime"
	"net/http"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
	"github.com/hyperdapr/dapr/pkg/resource/inject"
)

// maxReview limits a request. The API server accepts pods of at most 3 MB.
const maxReview = 8 << 20

// reviewTimeout limits all reads for one pod. The API server waits 10 seconds for the webhook, and by default then
// creates the pod without a sidecar. A rejected pod is better, because its controller tries again.
const reviewTimeout = 9 * time.Second

// webhook responds to the API server's admission reviews of new pods.
type webhook struct {
	log        *slog.Logger
	metrics    *metrics
	requesters requesters
	settings   func() inject.Settings
	// components lists the components in the pod's namespace that have a container.
	components func(ctx context.Context, pod *corev1.Pod) ([]inject.Component, error)
	// allowsJoining reports whether a namespace has opted in. With an error, it has not.
	allowsJoining func(ctx context.Context, namespace string) (bool, error)
	// hasLimitRange reports whether a namespace has a LimitRange.
	hasLimitRange func(ctx context.Context, namespace string) (bool, error)
	// record creates an event about the pod's workload.
	record func(pod *corev1.Pod, severity, reason, text string)
}

// ServeHTTP responds to an AdmissionReview in its own version. v1 and v1beta1 have the
// same fields.
func (w *webhook) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w.metrics.requests.Inc()
	review, code, err := readReview(r)
	if err != nil {
		w.metrics.failed.WithLabelValues("", reasonRequest).Inc()
		w.log.Error("invalid admission review: "+err.Error(), "from", r.RemoteAddr)
		http.Error(rw, err.Error(), code)
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), reviewTimeout)
	defer cancel()
	review.Response = w.review(ctx, review.Request)
	review.Response.UID = review.Request.UID
	review.Request = nil
	rw.Header().Set("Content-Type", "application/json")
	if err := json.NewEncoder(rw).Encode(review); err != nil {
		w.log.Error("send the response to the API server: " + err.Error())
	}
}

// readReview also returns the HTTP status for its error.
func readReview(r *http.Request) (*admissionv1.AdmissionReview, int, error) {
	if kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err != nil || kind != "application/json" {
		return nil, http.StatusUnsupportedMediaType, fmt.Errorf("content type %q: use application/json", r.Header.Get("Content-Type"))
	}
	body, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, maxReview))
	if err != nil {
		return nil, http.StatusBadRequest, fmt.Errorf("read the body: %w", err)
	}
	var review admissionv1.AdmissionReview
	if err := json.Unmarshal(body, &review); err != nil {
		return nil, http.StatusBadRequest, fmt.Errorf("the body is not an AdmissionReview: %w", err)
	}
	version := review.APIVersion
	switch {
	case review.Kind != "AdmissionReview" || (version != "admission.k8s.io/v1" && version != "admission.k8s.io/v1beta1"):
		return nil, http.StatusBadRequest, fmt.Errorf("the body is a %s of %s: send an AdmissionReview of admission.k8s.io/v1 or v1beta1", review.Kind, version)
	case review.Request == nil:
		return nil, http.StatusBadRequest, errors.New("the AdmissionReview has no request")
	}
	return &review, 0, nil
}

// review decides about one pod and logs the decision.
func (w *webhook) review(ctx context.Context, r *admissionv1.AdmissionRequest) *admissionv1.AdmissionResponse {
	log := w.log.With("namespace", r.Namespace, "pod", cmp.Or(r.Name, "?"), "requester", r.UserInfo.Username)
	if r.Kind.Group != "" || r.Kind.Kind != "Pod" || r.SubResource != "" {
		log.Warn("not changed: the webhook only handles pods", "kind", r.Kind.Kind)
		return allowed()
	}
	var pod corev1.Pod
	if err := json.Unmarshal(r.Object.Raw, &pod); err != nil {
		w.metrics.failed.WithLabelValues("", reasonRequest).Inc()
		log.Error("rejected: the object is not a pod: " + err.Error())
		return denied("the object is not a pod: " + err.Error())
	}
	pod.Namespace = cmp.Or(r.Namespace, pod.Namespace)
	log = log.With("pod", cmp.Or(pod.Name, pod.GenerateName, "?"))

	isDryRun := r.DryRun != nil && *r.DryRun
	record := func(severity, reason, text string) {
		if !isDryRun {
			w.record(&pod, severity, reason, text)
		}
	}

	settings := w.settings()
	refusal := w.requesters.refuse(r.UserInfo)
	wanted := inject.Enabled(pod.Annotations) || pod.Labels[stateapi.PodLabel] != ""
	if refusal == "" && wanted && !inject.HasSidecar(&pod) {
		w.readNamespace(ctx, log, pod.Namespace, &settings)
		if c, _ := inject.Read(pod.Annotations); c.InjectPluggableComponents {
			var err error
			if settings.Components, err = w.components(ctx, &pod); err != nil {
				w.metrics.failed.WithLabelValues(w.metrics.label(c.AppID), reasonComponents).Inc()
				log.Error("rejected: " + err.Error())
				record(corev1.EventTypeWarning, eventNoSidecar, err.Error())
				return denied(err.Error())
			}
		}
	}
	result, err := inject.Pod(&pod, settings)
	id := cmp.Or(result.AppID, inject.AppID(pod.Annotations))
	var runtime inject.Patch
	if isDryRun {
		runtime = inject.TellRuntime(&pod, settings)
	}
	switch {
	case !result.Inject && len(result.Patch) > 0:
		log.Info("sidecar adapted: the proxy of a service mesh starts after it", "app_id", id)
		return withPatch(log, result)
	case err == nil && !result.Inject:
		log.Info("no sidecar: " + result.Reason)
		for _, warning := range result.Warnings {
			record(corev1.EventTypeWarning, eventNoSidecar, warning)
		}
		return allowed(result.Warnings...)
	case refusal != "":
		w.metrics.failed.WithLabelValues(w.metrics.label(id), reasonRequester).Inc()
		log.Error("no sidecar: "+refusal, "app_id", id)
		record(corev1.EventTypeWarning, eventNoSidecar, refusal)
		return withPatch(log, inject.Result{Warnings: []string{inject.NoSidecar + refusal}, Patch: runtime})
	case err != nil:
		w.metrics.failed.WithLabelValues(w.metrics.label(id), reasonAppID).Inc()
		log.Error("rejected: "+err.Error(), "app_id", id)
		record(corev1.EventTypeWarning, eventNoSidecar, err.Error())
		return denied(err.Error())
	}
	for _, warning := range result.Warnings {
		log.Warn(warning, "app_id", id)
		record(corev1.EventTypeWarning, eventAnnotation, warning)
	}
	result.Patch = append(result.Patch, runtime...)
	response := withPatch(log, result)
	if response.Allowed {
		w.metrics.succeeded.WithLabelValues(w.metrics.label(id)).Inc()
		log.Info("sidecar injected: "+result.Reason, "app_id", id)
		record(corev1.EventTypeNormal, eventInjected, "new pods get a sidecar")
	}
	return response
}

// readNamespace changes the settings that depend on the pod's namespace.
func (w *webhook) readNamespace(ctx context.Context, log *slog.Logger, namespace string, s *inject.Settings) {
	var err error
	if s.Join, err = w.allowsJoining(ctx, namespace); err != nil {
		log.Warn("the pod cannot be joined: read the ConfigMap "+joinapi.ConfigMap, "error", err)
	}
	if s.CPURequest.IsZero() && s.MemoryRequest.IsZero() {
		return
	}
	limited, err := w.hasLimitRange(ctx, namespace)
	if err != nil {
		log.Warn("the sidecar gets no default requests: list the LimitRanges", "error", err)
	}
	if limited || err != nil {
		// A LimitRange has its own defaults, and may refuse a pod with ours.
		s.CPURequest, s.MemoryRequest = resource.Quantity{}, resource.Quantity{}
	}
}

func withPatch(log *slog.Logger, result inject.Result) *admissionv1.AdmissionResponse {
	if len(result.Patch) == 0 {
		return allowed(result.Warnings...)
	}
	patch, err := result.Patch.JSON()
	if err != nil {
		log.Error("rejected: " + err.Error())
		return denied(err.Error())
	}
	response := allowed(result.Warnings...)
	response.Patch, response.PatchType = patch, new(admissionv1.PatchTypeJSONPatch)
	return response
}

func allowed(warnings ...string) *admissionv1.AdmissionResponse {
	return &admissionv1.AdmissionResponse{Allowed: true, Warnings: warnings}
}

func denied(why string) *admissionv1.AdmissionResponse {
	return &admissionv1.AdmissionResponse{Result: &metav1.Status{
		Status: metav1.StatusFailure, Message: why, Reason: metav1.StatusReasonInvalid, Code: http.StatusUnprocessableEntity,
	}}
}
