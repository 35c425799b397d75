package release

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
)

func TestAnAbandonedRevisionStaysFailedAfterTheNextUpgrade(t *testing.T) {
	superseded := func(description string) revision {
		return revision{Release: &helm.Release{Revision: 1, Status: helm.Superseded, Description: description}}
	}
	l := &lock{}
	assert.NotEqual(t, Failed, l.resultOf(superseded("Install complete")))
	assert.Equal(t, Failed, l.resultOf(superseded(helm.Abandoned)))
}
