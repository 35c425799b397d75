package clusterbackup_test

import (
	"bytes"
	"context"
	"crypto"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"

	"github.com/hyperdapr/dapr/embed"
	"github.com/hyperdapr/dapr/pkg/cli/backup/clusterbackup"
	"github.com/hyperdapr/dapr/pkg/cli/cluster/helm"
	"github.com/hyperdapr/dapr/pkg/cli/installer"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/security"
	"github.com/hyperdapr/dapr/pkg/security/authority"
)

const (
	namespace   = "ops"
	trustBundle = "dapr-trust-bundle"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// site is a fake cluster with its installer and its scheduler. test/kubernetes has the real ones.
type site struct {
	clusterbackup.Cluster
	schedulerapi.Admin
	api         *fake.Clientset
	release     *helm.Release
	noScheduler bool
	// data is the identity that the scheduler publishes.
	data     string
	warnings string

	mu sync.Mutex
	// imports has the job of each import, and the state of the gate at that time.
	imports []string
}

func newSite(t *testing.T, objects ...runtime.Object) *site {
	t.Helper()
	s := &site{api: fake.NewClientset(objects...), data: "new"}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	schedulerapi.RegisterAdmin(server, s)
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	s.Cluster = clusterbackup.Cluster{API: s.api, Namespace: namespace, Scheduler: func(context.Context, string) (*grpc.ClientConn, func(), error) {
		conn, err := grpc.NewClient(listener.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		return conn, func() { conn.Close() }, err
	}}
	return s
}

func (*site) List(context.Context, schedulerapi.ListRequest) (schedulerapi.Page, error) {
	key := schedulerapi.Key{Namespace: "default", AppID: "shop", Name: "tidy"}
	return schedulerapi.Page{Records: []schedulerapi.Record{{Key: key, Job: &schedulerv1.Job{Schedule: new("@daily")}}}}, nil
}

func (s *site) Import(ctx context.Context, req schedulerapi.ImportRequest) (schedulerapi.ImportResult, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.imports = append(s.imports, fmt.Sprintf("%s closed=%t overwrite=%t", req.Records[0].Key.Name, s.closed(ctx), req.Overwrite))
	return schedulerapi.ImportResult{Imported: 1}, nil
}

func (s *site) imported() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.imports
}

func (s *site) closed(ctx context.Context) bool {
	gate, err := s.api.CoreV1().ConfigMaps(namespace).Get(ctx, schedulerapi.RecoveryConfigMap, metav1.GetOptions{})
	return err == nil && gate.Data[schedulerapi.ImportingKey] != ""
}

func (s *site) Release(context.Context, string) (*helm.Release, error) { return s.release, nil }

func (s *site) Discard(context.Context, string) error {
	s.release = nil
	return nil
}

func (s *site) InstallAnywhere(ctx context.Context, o installer.InstallOptions, _ installer.Reporter) (string, error) {
	if s.release != nil {
		return "", errors.New("the name of the release is in use")
	}
	if err := o.Prepare(ctx, !s.noScheduler); err != nil {
		return "", err
	}
	s.release = &helm.Release{Status: helm.Deployed, Values: o.Values}
	if !s.closed(ctx) {
		return namespace, nil
	}
	patch := fmt.Appendf(nil, `{"data":{%q:%q}}`, schedulerapi.CreatedKey, s.data)
	_, err := s.api.CoreV1().ConfigMaps(namespace).Patch(ctx, schedulerapi.RecoveryConfigMap, types.MergePatchType, patch, metav1.PatchOptions{})
	return namespace, err
}

func (*site) Spin(string) func(error) { return func(error) {} }
func (*site) Info(string, ...any)     {}

func (s *site) Warning(format string, args ...any) { s.warnings += fmt.Sprintf(format, args...) }

func (s *site) restore(f *clusterbackup.File) *clusterbackup.Restore {
	return &clusterbackup.Restore{Cluster: s.Cluster, File: f, Installer: s, Report: s, Values: f.Values.Clone(), Timeout: time.Minute, Now: now}
}

func named(name string) metav1.ObjectMeta { return metav1.ObjectMeta{Namespace: namespace, Name: name} }

func newBundle(t *testing.T, rootKey crypto.Signer) authority.Bundle {
	t.Helper()
	b, err := authority.New(authority.Options{ID: security.ID{TrustDomain: "cluster.local", Namespace: namespace, AppID: security.Sentry}, Now: now, RootKey: rootKey})
	require.NoError(t, err)
	return b
}

func secretOf(b authority.Bundle) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: named(trustBundle), Data: map[string][]byte{"ca.crt": b.Anchors, "issuer.crt": b.Issuer, "issuer.key": b.Key, "jwt.key": {1}}}
}

// render returns a deployed release of the real chart.
func render(t *testing.T, v helm.Values) *helm.Release {
	t.Helper()
	chart, err := helm.Load(embed.Chart(), "1.2.3")
	require.NoError(t, err)
	release, err := chart.Template(t.Context(), helm.Target{Release: "dapr", Namespace: namespace}, v)
	require.NoError(t, err)
	release.Status = helm.Deployed
	return release
}

// backUp returns the file of an installation of the real chart, and its release.
func backUp(t *testing.T, set string) (*clusterbackup.File, *helm.Release) {
	t.Helper()
	data, release := saveSite(t, set)
	file, err := clusterbackup.Read(data)
	require.NoError(t, err)
	return file, release
}

// saveSite is backUp for the bytes of the file.
func saveSite(t *testing.T, set string) (*bytes.Buffer, *helm.Release) {
	t.Helper()
	v := helm.Values{}
	require.NoError(t, v.Set("global.tag=old,global.imagePullSecrets={pull,absent},global.extraVolumes.scheduler[0].name=ca,global.extraVolumes.scheduler[0].configMap.name=ca,"+set))
	release := render(t, v)
	s := newSite(t, secretOf(newBundle(t, nil)),
		&corev1.Secret{ObjectMeta: named("pull"), Type: corev1.SecretTypeDockerConfigJson, Data: map[string][]byte{"k": {2}}},
		&corev1.Secret{ObjectMeta: named("database")},
		&corev1.ConfigMap{ObjectMeta: named("ca"), Data: map[string]string{"k": "v"}},
		&corev1.ConfigMap{ObjectMeta: named(schedulerapi.RecoveryConfigMap), Data: map[string]string{schedulerapi.CreatedKey: "old"}})
	header, missing, err := s.Collect(t.Context(), release, now)
	require.NoError(t, err)
	require.Equal(t, []string{"Secret absent"}, missing)
	var data bytes.Buffer
	_, err = s.Save(t.Context(), header, &data)
	require.NoError(t, err)
	return &data, release
}

// outdated returns where a restored site differs from its file.
func (s *site) outdated(t *testing.T, release *helm.Release) []string {
	t.Helper()
	current, missing, err := s.Collect(t.Context(), release, now)
	require.NoError(t, err)
	require.Equal(t, []string{"Secret absent"}, missing)
	record, err := s.Record(t.Context())
	require.NoError(t, err)
	return record.Outdated(current)
}

func TestRestore(t *testing.T) {
	file, release := backUp(t, "dapr_sentry.replicaCount=2")
	require.Equal(t, []string{"ConfigMap ca", "Secret pull", "certificate authority", "chart's values"}, file.Parts())
	require.Equal(t, corev1.SecretTypeDockerConfigJson, file.Secrets[0].Type)
	require.Contains(t, file.Authority.Data, "jwt.key")
	require.Empty(t, file.Values.Text("global", "tag"))

	t.Run("is repeated after a kill before any of its writes", func(t *testing.T) {
		errKilled := errors.New("killed")
		for fatal, killed := 1, true; killed; fatal++ {
			s := newSite(t)
			writes := 0
			s.api.PrependReactor("*", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
				if a.GetVerb() == "get" {
					return false, nil, nil
				}
				writes++
				return writes == fatal, nil, errKilled
			})
			err := s.restore(file).Run(t.Context())
			if killed = errors.Is(err, errKilled); killed {
				_, _, err = s.Collect(t.Context(), s.release, now)
				require.Error(t, err, "a backup of half a restore")
				err = s.restore(file).Run(t.Context())
			}
			require.NoError(t, err, "write %d", fatal)
			require.Equal(t, "tidy closed=true overwrite=false", s.imported()[0])
			require.False(t, s.closed(t.Context()))
			require.Empty(t, s.outdated(t, release))
			require.ErrorContains(t, s.restore(file).Run(t.Context()), "nothing was changed: a control plane is already installed")
		}
	})
	t.Run("imports into the same volumes only once", func(t *testing.T) {
		s := newSite(t)
		for _, s.data = range []string{"new", "new", "new", "newer"} {
			s.release = nil // "dapr uninstall" keeps the volumes and the authority.
			require.NoError(t, s.restore(file).Run(t.Context()))
		}
		require.Len(t, s.imported(), 2)
	})
	t.Run("keeps what has survived", func(t *testing.T) {
		renewed := secretOf(newBundle(t, nil))
		renewed.Data["ca.crt"] = append(renewed.Data["ca.crt"], file.Authority.Data["ca.crt"]...)
		s := newSite(t, renewed, &corev1.Secret{ObjectMeta: named("pull")})
		s.data = "old"
		require.NoError(t, s.restore(file).Run(t.Context()))
		require.Equal(t, []string{"Secret pull", "certificate authority"}, s.outdated(t, release))
		require.Empty(t, s.imported())
		require.False(t, s.closed(t.Context()))
	})
	t.Run("refuses another authority", func(t *testing.T) {
		require.ErrorContains(t, newSite(t, secretOf(newBundle(t, nil))).restore(file).Run(t.Context()), "kubectl delete secret,configmap dapr-trust-bundle -n ops")
	})
	t.Run("refuses to drop the jobs", func(t *testing.T) {
		s := newSite(t)
		s.noScheduler = true
		require.ErrorContains(t, s.restore(file).Run(t.Context()), "the backup has 1 job, but the scheduler")
	})
}
