package podstorage

import (
	"strings"

	"github.com/prometheus/procfs"
)

// unescape undoes the kernel's escapes in the paths of a mount table.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// MountsIn returns the mounts of a container, from the kernel's table. The kernel does not know Kubernetes' kinds of
// volumes, so a directory of the node and a generic ephemeral volume count as Persistent.
func MountsIn(table []*procfs.MountInfo) []Mount {
	var mounts []Mount
	for _, info := range table {
		if info.MountPoint == "/" {
			continue
		}
		m := Mount{Path: unescape.Replace(info.MountPoint), Volume: Persistent}
		_, isReadOnly := info.Options["ro"]
		switch {
		case isReadOnly:
			m.Volume = ReadOnly
		case info.FSType == "tmpfs", strings.Contains(info.Root, "/volumes/kubernetes.io~empty-dir/"):
			m.Volume = Temporary
		}
		mounts = append(mounts, m)
	}
	return mounts
}
