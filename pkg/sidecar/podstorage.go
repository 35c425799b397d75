package sidecar

import (
	"fmt"
	"os"

	"github.com/prometheus/procfs"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

// podStorageWarning returns a function that warns if a component keeps its data in the pod. It does not repeat its
// last warning, because opening is retried. Only the goroutine that opens the component may call it.
func (s *Sidecar) podStorageWarning(c *resource.Component) func(resource.ResolvedComponent) {
	var last podstorage.Risk
	return func(resolved resource.ResolvedComponent) {
		if s.o.Mode != ModeKubernetes {
			return
		}
		risk, found := podstorage.Check(c, resolved.Metadata, s.ownPod())
		if found && risk != last {
			s.log.Warn(fmt.Sprintf("Component %s %s", resolved.LogName(), risk))
		}
		last = risk
	}
}

// ownPod returns nil if the system does not show the sidecar's mounts.
func (s *Sidecar) ownPod() *podstorage.Pod {
	table, err := procfs.GetMounts()
	if err != nil {
		return nil
	}
	dir, _ := os.Getwd() // without one, a relative path does not open
	return &podstorage.Pod{AppID: s.o.AppID, Mounts: podstorage.MountsIn(table), Dir: dir}
}
