package podstorage

import (
	"slices"
	"strings"
)

// unescape undoes the kernel's escapes in the paths of a mount table.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// ParseMountInfo returns the mounts of a container, from the text of its /proc/self/mountinfo. The kernel does not know
// Kubernetes' kinds of volumes, so a directory of the node and a generic ephemeral volume count as Persistent.
func ParseMountInfo(text string) []Mount {
	var mounts []Mount
	for line := range strings.Lines(text) {
		// The fourth to sixth fields are the mounted directory of the source, the mount point and the options. The type
		// of the file system follows the separator.
		own, source, _ := strings.Cut(line, " - ")
		fields := strings.Fields(own)
		if len(fields) < 6 || fields[4] == "/" {
			continue
		}
		m := Mount{Path: unescape.Replace(fields[4]), Volume: Persistent}
		switch {
		case slices.Contains(strings.Split(fields[5], ","), "ro"):
			m.Volume = ReadOnly
		case strings.HasPrefix(source, "tmpfs "), strings.Contains(fields[3], "/volumes/kubernetes.io~empty-dir/"):
			m.Volume = Temporary
		}
		mounts = append(mounts, m)
	}
	return mounts
}
