package helm

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	kubefake "helm.sh/helm/v4/pkg/kube/fake"
)

func TestTheHistoryCanBeDescribedAmendedAndThinned(t *testing.T) {
	c, ctx := over(t, &kubefake.FailingKubeClient{}), t.Context()
	described := func(version, description string) Request {
		r := request(t, "1.0.0")
		r.AppVersion = version
		r.Description = description
		return r
	}
	_, err := c.Install(ctx, described("a", "first"))
	require.NoError(t, err)
	_, err = c.Upgrade(ctx, described("b", "second"))
	require.NoError(t, err)
	_, err = c.Upgrade(ctx, described("c", "third"))
	require.NoError(t, err)
	require.NoError(t, c.Amend(ctx, Request{Name: "dapr", Values: Values{"note": "new"}, AppVersion: "d"}))
	require.NoError(t, c.Forget(ctx, "dapr", 2))
	require.NoError(t, c.Rollback(ctx, "dapr", 3, time.Second))

	all, err := c.History(ctx, "dapr")
	require.NoError(t, err)
	var rows []string
	for _, r := range all {
		rows = append(rows, fmt.Sprintf("%d %s %s %v", r.Revision, r.Version, r.Description, r.Values))
	}
	require.Equal(t, []string{"1 a first map[]", "3 d third map[note:new]", "4 d Rollback to 3 map[note:new]"}, rows)
}
