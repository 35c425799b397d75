package runfile

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func readApps(t *testing.T, apps string) (*File, error) {
	t.Helper()
	return Source{Path: "-", Stdin: strings.NewReader("version: 1\napps: [" + strings.ReplaceAll(apps, "DIR", "appDirPath: .") + "]")}.Read(nil)
}

func TestAnAppComesAfterAllReplicasOfItsDependency(t *testing.T) {
	file, err := readApps(t, "{DIR, appID: web, appPort: 3, dependsOn: [a]}, {DIR, appID: a, appPort: 1}, {DIR, appID: a, appPort: 2}")
	require.NoError(t, err)
	require.Empty(t, file.Warnings)
	require.Len(t, file.Apps, 3)
	for i, app := range file.Apps {
		require.Equal(t, i+1, app.AppPort)
	}
	apps, replicated := file.WithoutReplicas()
	require.Len(t, apps, 2)
	require.Equal(t, 1, apps[0].AppPort)
	require.Equal(t, []string{"a"}, replicated)
}

func TestAnAliasIsAReplica(t *testing.T) {
	file, err := readApps(t, "&a {DIR, appID: a, appPort: 0}, *a")
	require.NoError(t, err)
	require.Len(t, file.Apps, 2)
}

func TestMistakesOfReplicas(t *testing.T) {
	for _, c := range []struct{ apps, want string }{
		{"{DIR, appID: a, appPort: 1}, {DIR, appID: a, appPort: 1}", "apps[1].appPort: 1 is also apps[0].appPort"},
		{"{DIR, appID: a, unixDomainSocket: /s}, {DIR, appID: a, unixDomainSocket: /s}", "apps[0] has the same sockets"},
		{"{DIR, appID: a}, {DIR, appID: a, dependsOn: [b]}, {DIR, appID: b, dependsOn: [a]}", "a also waits for b"},
	} {
		_, err := readApps(t, c.apps)
		require.ErrorContains(t, err, c.want)
	}
	file, err := readApps(t, "{DIR, appID: a}, {appDirPath: .., appID: a}")
	require.NoError(t, err)
	require.Len(t, file.Warnings, 1)
	require.Contains(t, file.Warnings[0].Message, "has another directory")
}

func TestAnotherCommandMustBeMarkedAsAReplica(t *testing.T) {
	_, err := readApps(t, "{DIR, appID: a, command: [node, a.js]}, {DIR, appID: a, command: [node, b.js]}")
	require.ErrorContains(t, err, `apps[1].appID: "a" is also the id of apps[0], which has another command`)

	file, err := readApps(t, "{DIR, appID: a, command: [node, a.js]}, {appDirPath: .., appID: a, replica: true, command: [node, b.js]}")
	require.NoError(t, err)
	require.Empty(t, file.Warnings)
	require.Len(t, file.Apps, 2)
}
