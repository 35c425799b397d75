package trial

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
)

// usage returns what a container takes of a quota, by the names in a quota. c may be nil.
func usage(c *corev1.Container) corev1.ResourceList {
	all := make(corev1.ResourceList)
	if c == nil {
		return all
	}
	for name, amount := range c.Resources.Requests {
		all[name], all["requests."+name] = amount, amount
	}
	for name, amount := range c.Resources.Limits {
		all["limits."+name] = amount
	}
	return all
}

// addGrowth adds how much more the pods take once each has the new sidecar. A dry run shows only that one pod fits.
func addGrowth(growth corev1.ResourceList, pods []*corev1.Pod, sidecar *corev1.Container) {
	for _, pod := range pods {
		for name, amount := range usage(sidecar) {
			sum := growth[name]
			sum.Add(amount)
			growth[name] = sum
		}
		for name, amount := range usage(sidecarOf(pod)) {
			sum := growth[name]
			sum.Sub(amount)
			growth[name] = sum
		}
	}
}

// exceeded describes the quotas that have no room for the growth. It leaves out those for only some of the pods.
func exceeded(quotas []corev1.ResourceQuota, growth corev1.ResourceList) (lacks []string) {
	for _, q := range quotas {
		if len(q.Spec.Scopes) > 0 || q.Spec.ScopeSelector != nil {
			continue
		}
		for name, hard := range q.Status.Hard {
			more, room := growth[name], hard.DeepCopy()
			room.Sub(q.Status.Used[name])
			if more.Sign() > 0 && more.Cmp(room) > 0 {
				lacks = append(lacks, fmt.Sprintf("the new sidecars in the namespace %s need %s more of %s, and the ResourceQuota %s has %s left; raise it",
					q.Namespace, &more, name, q.Name, &room))
			}
		}
	}
	return lacks
}
