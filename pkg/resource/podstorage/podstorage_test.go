package podstorage_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/podstorage"
)

func component(typ string, settings ...resource.NameValuePair) *resource.Component {
	return &resource.Component{Spec: resource.ComponentSpec{Type: typ, Metadata: settings}}
}

func setting(name, value string) resource.NameValuePair {
	return resource.NameValuePair{Name: name, Value: new(resource.Value(value))}
}

func TestEveryTypeWithoutAServerIsChecked(t *testing.T) {
	local, suggested := regexp.MustCompile(`memory|sqlite|localstorage`), regexp.MustCompile(`such as ([a-z0-9.]*[a-z0-9])`)
	for _, typ := range catalog.All() {
		risk, found := podstorage.Check(component(typ.Type, setting("rootPath", "files"), setting("connectionString", "a.db")), nil, &podstorage.Pod{})
		onlyReads := typ.Type == "crypto.dapr.localstorage"
		require.Equal(t, local.MatchString(typ.Type) && !onlyReads, found, typ.Type)
		if found {
			category, _, _ := strings.Cut(typ.Type, ".")
			require.Contains(t, risk.Fix, "such as "+category+".")
			require.NotNil(t, catalog.Find(suggested.FindStringSubmatch(risk.Fix)[1], ""), risk.Fix)
		}
	}
}

func TestWhereAPathLeads(t *testing.T) {
	const outside, temporary = "outside the sidecar's persistent volumes", "on a temporary volume"
	mounts := []podstorage.Mount{
		{Path: "/data/tmp", Volume: podstorage.Temporary}, {Path: "/data", Volume: podstorage.Persistent}, {Path: "/own/", Volume: podstorage.PerReplica}, {Path: "/node", Volume: podstorage.OnNode},
		{Path: "/reference", Volume: podstorage.ReadOnly}, {Path: "/apps/shop", Volume: podstorage.Persistent}, {Path: "/my data", Volume: podstorage.Persistent},
	}
	for _, tt := range []struct{ typ, value, single, replicated string }{
		{"state.sqlite", "a.db", outside, outside},
		{"State.SQLite3", "/database/a.db", outside, outside},
		{"state.sqlite", "/data/../a.db", outside, outside},
		{"state.sqlite", ":memory:", "memory", "memory"},
		{"state.sqlite", "file::memory:?cache=shared", "memory", "memory"},
		{"state.sqlite", "file:/data/a.db?mode=memory", "memory", "memory"},
		{"state.sqlite", "file:a.db?mode=ro", "", ""},
		{"state.sqlite", "/reference/a.db", "", ""},
		{"state.sqlite", "/data/a.db", "", "shares one SQLite file"},
		{"search.sqlite", "data/a.db", "", "shares one SQLite file"},
		{"vector.sqlite", "file:///my%20data/a.db", "", "shares one SQLite file"},
		{"state.sqlite", "/data/tmp/a.db", temporary, temporary},
		{"state.sqlite", "/own/a.db", "", "separate volume for each replica"},
		{"state.sqlite", "/node/a.db", "directory of the node", "directory of the node"},
		{"state.sqlite", "/data/{podName}.db", "different connectionString", "different connectionString"},
		{"binarystore.localstorage", "/data", "", ""},
		{"binarystore.localstorage", "/apps/{appID}", "", ""},
		{"bindings.localstorage", "/own", "", "separate volume for each replica"},
	} {
		c := component(tt.typ, setting("ROOTPATH", tt.value), setting("connectionString", tt.value))
		for replicated, want := range map[bool]string{false: tt.single, true: tt.replicated} {
			risk, found := podstorage.Check(c, nil, &podstorage.Pod{AppID: "shop", Mounts: mounts, Replicated: replicated})
			assert.Equal(t, want != "", found, "%v, replicated: %t", tt, replicated)
			assert.Contains(t, risk.Cause, want, tt)
		}
	}
}

func TestWhatIsNotKnown(t *testing.T) {
	c := component("state.sqlite", resource.NameValuePair{Name: "url", SecretKeyRef: &resource.SecretKeyRef{Name: "db"}})
	risk, _ := podstorage.Check(c, nil, nil)
	require.Equal(t, "keeps its data in the pod, unless url is on a persistent volume", risk.Cause)

	_, found := podstorage.Check(c, nil, &podstorage.Pod{Mounts: []podstorage.Mount{{Path: "/data", Volume: podstorage.Temporary}}})
	require.True(t, found, "no path is safe in this pod")

	pod := &podstorage.Pod{Mounts: []podstorage.Mount{{Path: "/data", Volume: podstorage.Persistent}}, Dir: "/data"}
	_, found = podstorage.Check(c, nil, pod)
	require.False(t, found)
	_, found = podstorage.Check(c, map[string]string{"url": "hidden.db"}, pod)
	require.False(t, found)
	risk, found = podstorage.Check(c, map[string]string{"url": "/hidden.db"}, pod)
	require.True(t, found)
	require.NotContains(t, risk.String(), "hidden")
}

func TestACacheIsNoRisk(t *testing.T) {
	c := component("state.in-memory")
	c.Metadata.Annotations = map[string]string{"dapr.io/pod-local-data": "true"}
	_, found := podstorage.Check(c, nil, nil)
	require.False(t, found)
}

func TestMountsIn(t *testing.T) {
	const mountInfo = `1 0 0:50 / / ro,relatime master:1 - overlay overlay rw,lowerdir=/a
2 1 8:1 /var/lib/kubelet/pods/7/volumes/kubernetes.io~empty-dir/scratch /scratch rw,relatime - ext4 /dev/sda1 rw
3 1 8:1 /pods/7/volumes/kubernetes.io~empty-dir/scratch/sub /part rw - xfs /dev/sda1 rw
4 1 0:51 / /dev/shm rw,nosuid - tmpfs shm rw,size=65536k
5 1 8:16 / /my\040data rw,relatime shared:2 master:7 - ext4 /dev/sdb rw,errors=remount-ro
6 1 0:60 / /nfs rw - nfs4 server:/export rw
7 1 8:1 /var/lib/kubelet/pods/7/volumes/kubernetes.io~configmap/config /config ro,relatime - ext4 /dev/sda1 rw
`
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "self"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "self", "mountinfo"), []byte(mountInfo), 0o600))
	proc, err := procfs.NewFS(dir)
	require.NoError(t, err)
	table, err := proc.GetMounts()
	require.NoError(t, err)
	require.Equal(t, []podstorage.Mount{
		{Path: "/scratch", Volume: podstorage.Temporary}, {Path: "/part", Volume: podstorage.Temporary}, {Path: "/dev/shm", Volume: podstorage.Temporary},
		{Path: "/my data", Volume: podstorage.Persistent}, {Path: "/nfs", Volume: podstorage.Persistent}, {Path: "/config", Volume: podstorage.ReadOnly},
	}, podstorage.MountsIn(table))
}
