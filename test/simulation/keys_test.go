package simulation

import (
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
)

var wrongKey = rule{1, "an instance does not have the key of its story"}

// tenants are the keys of the stories. One is also the workflow's name, and the expression fails for the empty one.
var tenants = []string{"a", "a", "run", "%_'\"\\ &ü\n", ""}

// keyOf returns the key that an instance must have. Only the first input of a story's root names the tenant, so
// children and later executions must inherit it.
func (w *world) keyOf(instanceID string) string {
	if !w.settings.has(keys) {
		return ""
	}
	return w.treeOf(instanceID).program.Tenant
}

func (w *world) checkKey(in *instance) {
	if got, want := in.start.GetTags()["dapr.io/key"], w.keyOf(in.id); got != want {
		w.violate(wrongKey, "%s has %q, not %q", in, got, want)
	}
}

// queriesByKey returns lists by the key and by the beginning of the ID of some instances.
func (s *story) queriesByKey(instances []*instance) []workflowapi.Query {
	if !s.has(keys) {
		return nil
	}
	one, other := pick(s.dice, instances...), pick(s.dice, instances...)
	return []workflowapi.Query{
		{Key: s.world.keyOf(one.id), Name: pick(s.dice, "", "run"), Statuses: pick(s.dice, nil, []string{"COMPLETED"})},
		{Key: pick(s.dice, tenants...), IDPrefix: other.id[:s.number(1, len(other.id))]},
	}
}

// matches is the model of a list's filters, for an instance that has ended.
func (w *world) matches(q workflowapi.Query, in *instance) bool {
	hasStatus := q.Statuses == nil || slices.Contains(q.Statuses, in.status())
	hasKey := q.Key == "" || q.Key == w.keyOf(in.id)
	hasName := q.Name == "" || q.Name == workflowOf(in.id)
	return hasName && hasStatus && hasKey && strings.HasPrefix(in.id, q.IDPrefix)
}
