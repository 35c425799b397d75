package testworld

import (
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/testapi"
)

func TestBinaryStoresBecomeDirectories(t *testing.T) {
	store := func(name string) *resource.Component {
		c := new(resource.Component)
		c.Metadata.Name = name
		c.Spec = resource.ComponentSpec{Type: "binarystore.aws.s3", Metadata: []resource.NameValuePair{setting("bucket", "real"), setting("prefix", "shop")}}
		require.True(t, isReplaceable(c))
		return c
	}
	folder := t.TempDir()
	r := resources{replaced: []*resource.Component{store("files"), store("Files"), store("files")}}
	require.NoError(t, r.replace(folder, nil))
	for i, directory := range []string{"binarystore1", "binarystore0", "binarystore1"} {
		require.Equal(t, resource.ComponentSpec{Type: "binarystore.localstorage", Version: "v1", Metadata: []resource.NameValuePair{
			setting("prefix", "shop"), setting("rootPath", filepath.Join(folder, directory)), setting(testapi.DisposableSetting, "true"),
		}}, r.replaced[i].Spec)
	}
}
