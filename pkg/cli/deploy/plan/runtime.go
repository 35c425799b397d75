package plan

import "github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"

// chooseRuntime sets the image with which the chart's pods run "controlplane". The user's value runtimeImage replaces it.
func (p *planner) chooseRuntime(generated *projectchart.Values) {
	generated.RuntimeImage = p.Runtime.Image
	generated.RuntimePullSecrets = p.Runtime.PullSecrets
}

// checkRuntime names what a deployment lacks in a cluster whose control plane offers no such image.
func (p *planner) checkRuntime() {
	if p.Cluster.HasOldControlPlane && p.Values.RuntimeImage == "" {
		p.warn(`The control plane is older than this program, so the project gets no trace store and no backups. Run "dapr upgrade -k", and deploy again`)
	}
}
