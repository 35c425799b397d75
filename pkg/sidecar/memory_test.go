package sidecar

import (
	"math"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
)

func TestOwnMemory(t *testing.T) {
	for name, c := range map[string]struct {
		container, chosen, pod, want int64
		isDedicated                  bool
	}{
		"no limit":                         {},
		"a pod":                            {container: 4 << 30, isDedicated: true, want: 4 << 30},
		"a small container":                {container: 256 << 20, want: 256 << 20},
		"a development container":          {container: 16 << 30},
		"GOMEMLIMIT alone":                 {chosen: 4 << 30, want: 4 << 30},
		"GOMEMLIMIT above the container":   {container: 2 << 30, chosen: 4 << 30, want: 2 << 30},
		"GOMEMLIMIT=off":                   {chosen: math.MaxInt64},
		"a pod-level limit":                {container: 4 << 30, pod: 4 << 30, isDedicated: true, want: 1 << 30},
		"a pod-level limit in whole pages": {container: 499_998_720, pod: 500_000_000, isDedicated: true, want: 124_999_680},
		"a tiny pod-level limit":           {container: 64 << 20, pod: 64 << 20, isDedicated: true, want: leastMemory},
		"a LimitRange in such a pod":       {container: 2 << 30, pod: 4 << 30, isDedicated: true, want: 2 << 30},
		"GOMEMLIMIT in such a pod":         {container: 4 << 30, chosen: 3 << 30, pod: 4 << 30, isDedicated: true, want: 3 << 30},
	} {
		assert.Equal(t, c.want, ownMemory(c.container, c.chosen, c.pod, c.isDedicated), name)
	}
}

func TestANodesLimitIsInherited(t *testing.T) {
	const limit, none = "4294967296", "9223372036854771712"
	const v1, v2 = "5:cpu:/kubepods/a\n4:memory:/kubepods/a\n0::/\n", "0::/kubepods/a\n"
	for name, c := range map[string]struct {
		groups, file, value string
		want                bool
	}{
		"v1 with a limit":          {v1, "memory/memory.limit_in_bytes", limit, false},
		"v1 without a limit":       {v1, "memory/memory.limit_in_bytes", none, true},
		"v1 with the host's mount": {v1, "memory/kubepods/a/memory.limit_in_bytes", none, true},
		"v2 with a limit":          {"0::/\n", "memory.max", limit, false},
		"v2 without a namespace":   {v2, "kubepods/a/memory.max", "max", true},
		"another mount point":      {v1, "other", none, false},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "sys/fs/cgroup/" + c.file: {Data: []byte(c.value + "\n")}}
		assert.Equal(t, c.want, isInherited(root, 4<<30), name)
	}
}
