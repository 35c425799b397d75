package version

import (
	"runtime/debug"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestFromBuildInfo(t *testing.T) {
	const pseudo = "0.0.0-20260131120000-0123456789ab"
	checkout := []debug.BuildSetting{{Key: "vcs.revision", Value: "0123456789abcdef"}}
	for _, tt := range []struct {
		name     string
		main     debug.Module
		settings []debug.BuildSetting
		want     build
	}{
		{"go install of a tag", debug.Module{Path: modulePath, Version: "v1.2.3", Sum: "h1:x"}, nil, build{"1.2.3", "unknown"}},
		{"go install of a commit", debug.Module{Path: modulePath, Version: "v" + pseudo, Sum: "h1:x"}, nil, build{pseudo, "0123456789ab"}},
		{"checkout", debug.Module{Path: modulePath, Version: "v" + pseudo + "+dirty"}, checkout, build{"edge", "0123456789abcdef"}},
		{"directory without git", debug.Module{Path: modulePath, Version: "(devel)"}, nil, build{"edge", "unknown"}},
		{"program of another module", debug.Module{Path: "example.com/shop", Version: "v4.5.6", Sum: "h1:x"}, nil, build{"edge", "unknown"}},
		{"no information", debug.Module{}, nil, build{"edge", "unknown"}},
	} {
		assert.Equal(t, tt.want, fromBuildInfo(&debug.BuildInfo{Main: tt.main, Settings: tt.settings}), tt.name)
	}
}
