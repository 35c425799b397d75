package export_test

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/export"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

func TestAChartsVersionFollowsItsContent(t *testing.T) {
	version := func(image string) string {
		files, err := export.Chart(projectchart.Values{Images: map[string]string{"shop": image}})
		require.NoError(t, err)
		return regexp.MustCompile(`(?m)^version: .*`).FindString(string(files["Chart.yaml"].Content))
	}
	first := version("shop:1")
	assert.Regexp(t, `^version: 0\.0\.0\+[0-9a-f]{12}$`, first)
	assert.Equal(t, first, version("shop:1"))
	assert.NotEqual(t, first, version("shop:2"))
}
