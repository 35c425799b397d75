package sidecar

import (
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestOwnMemory(t *testing.T) {
	for name, c := range map[string]struct {
		container, chosen, want int64
		inCluster               bool
	}{
		"no limit":                       {},
		"a pod":                          {container: 4 << 30, inCluster: true, want: 4 << 30},
		"a small container":              {container: 256 << 20, want: 256 << 20},
		"a development container":        {container: 16 << 30},
		"GOMEMLIMIT alone":               {chosen: 4 << 30, want: 4 << 30},
		"GOMEMLIMIT above the container": {container: 2 << 30, chosen: 4 << 30, want: 2 << 30},
		"GOMEMLIMIT=off":                 {chosen: math.MaxInt64},
	} {
		assert.Equal(t, c.want, ownMemory(c.container, c.chosen, c.inCluster), name)
	}
}
