package operator

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/security"
)

const (
	subscriptionV1 = resource.Group + "/v1alpha1"
	subscriptionV2 = resource.Group + "/v2alpha1"
	// maxReview limits a conversion request. One request may contain many objects.
	maxReview = 64 << 20
)

// conversionReview is the request of the API server and, with a response, the response.
// The type from Kubernetes would link the types of all CustomResourceDefinitions.
type conversionReview struct {
	metav1.TypeMeta `json:",inline"`
	Request         *conversionRequest  `json:"request,omitempty"`
	Response        *conversionResponse `json:"response,omitempty"`
}

type conversionRequest struct {
	UID               types.UID         `json:"uid"`
	DesiredAPIVersion string            `json:"desiredAPIVersion"`
	Objects           []json.RawMessage `json:"objects"`
}

type conversionResponse struct {
	UID              types.UID         `json:"uid"`
	ConvertedObjects []json.RawMessage `json:"convertedObjects"`
	Result           metav1.Status     `json:"result"`
}

// convert responds to the API server's conversion requests: it stores Subscriptions in one
// version and serves two.
func convert(w http.ResponseWriter, r *http.Request) {
	var review conversionReview
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxReview)).Decode(&review); err != nil || review.Request == nil {
		http.Error(w, "the body is not a ConversionReview", http.StatusBadRequest)
		return
	}
	res := &conversionResponse{UID: review.Request.UID, Result: metav1.Status{Status: metav1.StatusSuccess}}
	for _, raw := range review.Request.Objects {
		converted, err := convertObject(raw, review.Request.DesiredAPIVersion)
		if err != nil {
			res.ConvertedObjects = nil
			res.Result = metav1.Status{Status: metav1.StatusFailure, Message: err.Error()}
			break
		}
		res.ConvertedObjects = append(res.ConvertedObjects, converted)
	}
	review.Request, review.Response = nil, res
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(review) // after an error the API server asks again
}

// convertObject converts a Subscription to another version. The route of v1alpha1 is the
// default route of v2alpha1. v1alpha1 has no rules, so an annotation preserves them.
func convertObject(raw []byte, want string) ([]byte, error) {
	var u unstructured.Unstructured
	if err := json.Unmarshal(raw, &u.Object); err != nil {
		return nil, fmt.Errorf("read Subscription: %w", err)
	}
	from := u.GetAPIVersion()
	switch {
	case from == want:
		return raw, nil
	case from == subscriptionV1 && want == subscriptionV2:
		if err := toV2(&u); err != nil {
			return nil, err
		}
	case from == subscriptionV2 && want == subscriptionV1:
		if err := toV1(&u); err != nil {
			return nil, err
		}
	default:
		return nil, fmt.Errorf("a Subscription cannot be converted from %s to %s", from, want)
	}
	u.SetAPIVersion(want)
	return json.Marshal(u.Object)
}

// rulesAnnotation holds the rules of a v2alpha1 Subscription in v1alpha1.
const rulesAnnotation = "dapr.io/subscription-rules"

func toV2(u *unstructured.Unstructured) error {
	route, found, _ := unstructured.NestedString(u.Object, "spec", "route")
	unstructured.RemoveNestedField(u.Object, "spec", "route")
	if found {
		if err := unstructured.SetNestedField(u.Object, route, "spec", "routes", "default"); err != nil {
			return fmt.Errorf("convert Subscription %s: %w", u.GetName(), err)
		}
	}
	kept, found := u.GetAnnotations()[rulesAnnotation]
	if !found {
		return nil
	}
	var rules []any
	if err := json.Unmarshal([]byte(kept), &rules); err != nil {
		return fmt.Errorf("convert Subscription %s: annotation %s: %w", u.GetName(), rulesAnnotation, err)
	}
	annotations := u.GetAnnotations()
	delete(annotations, rulesAnnotation)
	u.SetAnnotations(annotations)
	return unstructured.SetNestedSlice(u.Object, rules, "spec", "routes", "rules")
}

func toV1(u *unstructured.Unstructured) error {
	route, _, _ := unstructured.NestedString(u.Object, "spec", "routes", "default")
	rules, found, _ := unstructured.NestedSlice(u.Object, "spec", "routes", "rules")
	unstructured.RemoveNestedField(u.Object, "spec", "routes")
	if err := unstructured.SetNestedField(u.Object, route, "spec", "route"); err != nil {
		return fmt.Errorf("convert Subscription %s: %w", u.GetName(), err)
	}
	if !found || len(rules) == 0 {
		return nil
	}
	kept, err := json.Marshal(rules)
	if err != nil {
		return fmt.Errorf("convert Subscription %s: %w", u.GetName(), err)
	}
	annotations := merged(u.GetAnnotations(), map[string]string{rulesAnnotation: string(kept)})
	u.SetAnnotations(annotations)
	return nil
}

// keepConversion writes the namespace and the trust anchors of the conversion webhook into the
// CustomResourceDefinition, at the start and whenever the anchors change. Helm applies the
// definition as it is, with the default namespace.
func keepConversion(ctx context.Context, c *cluster, namespace string, anchors *security.Anchors, log *slog.Logger) error {
	for {
		changed := anchors.Changed()
		next := resync
		if pem := anchors.PEM(); len(pem) > 0 {
			patch := fmt.Sprintf(`{"spec":{"conversion":{"webhook":{"clientConfig":{"service":{"namespace":%q},"caBundle":%q}}}}}`,
				namespace, base64.StdEncoding.EncodeToString(pem))
			_, err := c.definitions.Patch(ctx, "", subscriptions+"."+resource.Group, types.MergePatchType, []byte(patch))
			if err != nil && ctx.Err() == nil {
				log.Warn("updating the trust anchors of the conversion webhook failed; retrying", "error", err)
				next = 10 * time.Second
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(next):
		}
	}
}
