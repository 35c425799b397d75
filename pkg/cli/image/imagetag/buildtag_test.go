package imagetag_test

import (
	"io/fs"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/embed/embedtest"
	"github.com/hyperdapr/dapr/pkg/cli/image/imagetag"
)

func TestTheTagChangesWithThePrograms(t *testing.T) {
	with := func(daprd string) []fs.FS {
		return []fs.FS{embedtest.Payload(t, "edge", map[string]string{"daprd": daprd, "controlplane": "same"})}
	}
	tag := imagetag.Of("edge", "abc", with("one"))
	require.Regexp(t, `^edge-[0-9a-f]{12}$`, tag)
	require.Equal(t, tag, imagetag.Of("edge", "abc", with("one")))
	require.NotEqual(t, tag, imagetag.Of("edge", "abc", with("two")), "a change that is not committed")
	require.NotEqual(t, imagetag.Of("edge", "abc", nil), imagetag.Of("edge", "def", nil))
	require.Equal(t, "edge", imagetag.Of("edge", "unknown", nil))
	require.Equal(t, "1.2.3", imagetag.Of("1.2.3", "abc", with("one")))

	require.Equal(t, "edge", imagetag.Version(tag))
	require.Equal(t, "edge-mine", imagetag.Version("edge-mine"))
}
