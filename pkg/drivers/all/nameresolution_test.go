package all

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/blocks/nameresolution"
	"github.com/hyperdapr/dapr/pkg/resource/valuecheck"
)

// resolversInDaprd is set before the functions init of this package run.
var resolversInDaprd = nameresolution.Drivers.Types()

func TestListOfResolvers(t *testing.T) {
	var names []string
	for _, typ := range nameresolution.Drivers.Types() {
		name := strings.TrimSuffix(strings.TrimPrefix(typ, "nameresolution."), "/v1")
		require.Equal(t, !slices.Contains(resolversInDaprd, typ), valuecheck.ResolverOnlyInAll(name), name)
		names = append(names, name)
	}
	require.Equal(t, names, valuecheck.ResolverNames())
}
