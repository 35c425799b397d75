package upgrade

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/kubernetes"
	"github.com/hyperdapr/dapr/pkg/cli/cmdutil"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/cli/iostreams"
)

func TestShow(t *testing.T) {
	sentry := installer.ObjectChange{Action: kubernetes.Change, Kind: "Deployment", Name: "dapr-sentry"}
	for name, tt := range map[string]struct {
		plan *installer.UpgradePlan
		want string
	}{
		"another version": {
			&installer.UpgradePlan{
				Namespace: "dapr-system", From: "1.2.3", To: "1.3.0",
				Images: []installer.ImageChange{
					{Of: "dapr-operator/dapr-operator", From: "r/dapr:1.2.3", To: "r/dapr:1.3.0"},
					{Of: "other", From: "r/other:1", To: "r/dapr:1.3.0"},
					{Of: "sidecars of new pods", From: "r/dapr:1.2.3", To: "r/dapr:1.3.0"},
				},
				CRDs: []kubernetes.CRDChange{
					{Name: "components.dapr.io", Versions: []string{"v1alpha1"}, Action: kubernetes.Keep},
					{Name: "mcpservers.dapr.io", Versions: []string{"v1alpha1"}, Action: kubernetes.Create},
					{Name: "subscriptions.dapr.io", Versions: []string{"v1alpha1", "v2alpha1"}, Action: kubernetes.Change},
				},
				Objects: []installer.ObjectChange{
					sentry,
					{Action: kubernetes.Delete, Kind: "Service", Name: "dapr-dashboard"},
					{Action: kubernetes.Change, Kind: "StatefulSet", Name: "dapr-placement-server"},
				},
				Recreated: []string{"dapr-placement-server"},
				Pauses:    []string{"Actors pause for up to about 45s"},
			}, `ℹ️  Plan: change version 1.2.3 to 1.3.0 in the namespace dapr-system
ℹ️  Image r/dapr:1.2.3 changes to r/dapr:1.3.0: dapr-operator/dapr-operator, sidecars of new pods
ℹ️  Image r/other:1 changes to r/dapr:1.3.0: other
ℹ️  CustomResourceDefinitions to create: mcpservers.dapr.io (v1alpha1)
ℹ️  CustomResourceDefinitions to change: subscriptions.dapr.io (v1alpha1, v2alpha1)
ℹ️  Objects to change: Deployment dapr-sentry, StatefulSet dapr-placement-server
ℹ️  Objects to delete: Service dapr-dashboard
ℹ️  Created again while its pods keep running, because an immutable field changes: StatefulSet dapr-placement-server
⚠  Actors pause for up to about 45s
⚠  A rollback does not restore the old CustomResourceDefinitions
`,
		},
		"other values": {
			&installer.UpgradePlan{Namespace: "dapr-system", From: "1.2.3", To: "1.2.3", Objects: []installer.ObjectChange{sentry}},
			"ℹ️  Plan: change the settings of version 1.2.3 in the namespace dapr-system\nℹ️  Objects to change: Deployment dapr-sentry\nℹ️  No work of the apps pauses\n",
		},
		"an older version": {
			&installer.UpgradePlan{Namespace: "dapr-system", From: "1.2.3", To: "1.1.0", Downgrade: true, Objects: []installer.ObjectChange{sentry}},
			`ℹ️  Plan: change version 1.2.3 to 1.1.0 in the namespace dapr-system
ℹ️  Objects to change: Deployment dapr-sentry
ℹ️  No work of the apps pauses
⚠  Version 1.1.0 is older: the CustomResourceDefinitions are not changed, and version 1.1.0 ignores fields that it does not know
`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			streams, _, out, _ := iostreams.Test()
			show(cmdutil.NewPrinter(streams, time.Now, func() bool { return false }), tt.plan)
			require.Equal(t, tt.want, out.String())
		})
	}
}
