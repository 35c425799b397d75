package plan

import (
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// Growth is a larger size for the existing claim of a bundled server.
type Growth struct {
	// Server is "postgres" or "redis", and Claim the name of its claim.
	Server, Claim string
	From, To      resource.Quantity
}

// serverIn returns the values of a bundled server, and whether the release has it.
func serverIn(values *projectchart.Values, server string) (_ *projectchart.Server, isBundled bool) {
	if server == "postgres" {
		return &values.Postgres.Server, values.Postgres.IsBundled()
	}
	return &values.Redis.Server, values.Redis.IsBundled()
}

// sizeIn returns the size of a bundled server, or zero if the values have none.
func sizeIn(values projectchart.Values, server string) resource.Quantity {
	own, _ := serverIn(&values, server)
	size, _ := resource.ParseQuantity(own.Size) // The decoder has checked the user's quantities.
	return size
}

// Growths returns the claims whose volumes are smaller than the values ask for.
func Growths(release string, values projectchart.Values, claims []corev1.PersistentVolumeClaim) (all []Growth) {
	for _, server := range bundledServers {
		claim := findClaim(claims, ClaimName(release, server))
		if _, isBundled := serverIn(&values, server); !isBundled || claim == nil || claim.Spec.VolumeName == "" {
			continue
		}
		// A volume can be larger than its claim, such as one that an administrator has created.
		requested, wanted := *claim.Spec.Resources.Requests.Storage(), sizeIn(values, server)
		if wanted.Cmp(requested) > 0 && wanted.Cmp(*claim.Status.Capacity.Storage()) > 0 {
			all = append(all, Growth{Server: server, Claim: claim.Name, From: requested, To: wanted})
		}
	}
	return all
}

// keepClaimTemplates leaves the size in the template of a StatefulSet as it is, because Kubernetes cannot change it. So
// every revision has the same template, and Helm can roll back to any of them.
func (p *planner) keepClaimTemplates() {
	for _, server := range bundledServers {
		own, _ := serverIn(&p.Values, server)
		own.InitialSize = ""
		installed := claimTemplate(p.Cluster.Installed, ServerName(p.Project.Name, server))
		if installed == nil || !p.hasVolume(server) {
			continue
		}
		if size := installed.Resources.Requests.Storage(); !size.Equal(sizeIn(p.Values, server)) {
			own.InitialSize = size.String()
		}
	}
}

// planGrowth enlarges the claims, and refuses a size that a volume cannot get.
func (p *planner) planGrowth() {
	for _, g := range Growths(p.Project.Name, p.Values, p.Cluster.Claims) {
		why := p.Cluster.NoGrowth[g.Server]
		switch {
		case why == "":
			p.Grow = append(p.Grow, g)
		case g.To.Equal(sizeIn(p.Cluster.LastValues, g.Server)): // An earlier release took any size for a volume that had outlived its release.
			p.warn("%s.size is %s, but its volume has only %s, and cannot grow: %s", g.Server, &g.To, &g.From, why)
		default:
			p.refuse("the volume of %s cannot grow to %s (%s): keep %[1]s.size at %[4]s, or %s", g.Server, &g.To, why, &g.From, toNewVolumes)
		}
	}
	for _, server := range bundledServers {
		if _, isBundled := serverIn(&p.Values, server); isBundled && p.hasVolume(server) {
			p.checkSize(server, p.claimOf(server))
		}
	}
}

// toNewVolumes is the way out for a volume that cannot change.
const toNewVolumes = `move the data to new volumes: stop what calls the apps, run "dapr backup -o FILE", "dapr undeploy --delete-data", deploy with the new value, and run "dapr restore"`

// checkSize refuses to lower a size. The claim alone does not decide that, because it stays large after a rollback, or may
// have been enlarged by hand.
func (p *planner) checkSize(server string, claim *corev1.PersistentVolumeClaim) {
	wanted, last := sizeIn(p.Values, server), sizeIn(p.Cluster.LastValues, server)
	requested, actual := claim.Spec.Resources.Requests.Storage(), claim.Status.Capacity.Storage()
	if wanted.Cmp(last) < 0 && wanted.Cmp(*requested) < 0 {
		p.refuse("the volume of %s cannot shrink to %s: keep %[1]s.size at %[3]s, or %s", server, &wanted, &last, toNewVolumes)
	}
	if !actual.IsZero() && actual.Cmp(*requested) < 0 {
		p.warn(`The volume of %s still has %s of the %s that its claim asks for: "kubectl describe pvc -n %s %s" says why`, server, actual, requested, p.Namespace, claim.Name)
	}
}
