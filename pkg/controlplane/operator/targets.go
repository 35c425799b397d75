package operator

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/protocol/capability"
)

// guardTargets appends the rule of capability.SubscriptionTargets to a Subscription that has a rule with a target.
// It returns other documents unchanged.
func guardTargets(document []byte) []byte {
	var object map[string]any
	if err := json.Unmarshal(document, &object); err != nil {
		return document
	}
	rules, _, _ := unstructured.NestedSlice(object, "spec", "routes", "rules")
	hasTarget := slices.ContainsFunc(rules, func(rule any) bool {
		fields, _ := rule.(map[string]any)
		return fields["invokeActor"] != nil || fields["startWorkflow"] != nil || fields["raiseEvent"] != nil
	})
	if !hasTarget {
		return document
	}
	rules = append(rules, map[string]any{"match": capability.SubscriptionTargets.Match, "path": "/"})
	_ = unstructured.SetNestedSlice(object, rules, "spec", "routes", "rules") // it has just been read from there
	guarded, _ := json.Marshal(object)                                        // it has only what JSON had
	return guarded
}
