package lineage_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/internal/jobs/lineage"
)

func TestOnlyDataThatHasAnExportContinuesIt(t *testing.T) {
	leader := lineage.NewLeader()
	dump := lineage.Extend("", leader)
	file := lineage.Extend(dump, leader)
	require.True(t, lineage.Continues(lineage.Extend(file, leader), file))
	require.False(t, lineage.Continues(lineage.Extend(lineage.Extend("", leader), leader), file), "it is that of another app")
	require.False(t, lineage.Continues(file, ""))
	require.False(t, lineage.Continues("", file))

	restarted, restored := file, dump
	for range 10 {
		restarted, restored = lineage.Extend(restarted, lineage.NewLeader()), lineage.Extend(restored, "next")
		require.True(t, lineage.Continues(restarted, file))
		require.False(t, lineage.Continues(restored, file))
	}
	for range 100 {
		restarted = lineage.Extend(restarted, lineage.NewLeader())
	}
	require.Len(t, strings.Fields(restarted), 64)
}
