package plan_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/plan"
	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
)

// withApps returns the shop with the app orders, and with others that have the given fields.
func withApps(set string, entries ...string) version {
	text := runFile("shop", "orders")
	for _, entry := range entries {
		text += "- {appDirPath: ., containerImage: 'shop:1', resourcesPaths: [resources], " + entry + "}\n"
	}
	return version{files: files{"dapr.yaml": text}, set: set}
}

func migrated(set string) version {
	return withApps(set,
		"appID: billing, database: true, dependsOn: {seed: completed}, env: {DATABASE_URL: 'postgres://laptop'}",
		"appID: seed, database: billing, dependsOn: {tables: completed}, command: [seed]",
		"appID: tables, database: billing, command: [migrate, up]")
}

func objectOf(p *plan.Plan, kind, name string) *unstructured.Unstructured {
	i := slices.IndexFunc(p.Objects, func(o *unstructured.Unstructured) bool { return o.GetKind() == kind && o.GetName() == name })
	if i < 0 {
		return nil
	}
	return p.Objects[i]
}

func podOf(t *testing.T, p *plan.Plan, appID string) corev1.PodSpec {
	t.Helper()
	var d appsv1.Deployment
	require.NoError(t, projectchart.Convert(objectOf(p, "Deployment", appID).Object, &d))
	return d.Spec.Template.Spec
}

func TestAnAppThatMustCompleteBecomesAJob(t *testing.T) {
	p := mustPlan(t, migrated("").facts(t))
	require.Len(t, p.Migrations, 2)
	assert.Equal(t, []string{"tables", "seed"}, []string{p.Migrations[0].Name, p.Migrations[1].Name})
	assert.Equal(t, []string{"billing", "orders"}, p.Data.Apps)
	assert.NotContains(t, p.Manifest, "seed", "no Deployment, scope or access rule names a migration")

	job := p.Migrations[0].Spec
	assert.Zero(t, *job.BackoffLimit)
	assert.Equal(t, corev1.RestartPolicyNever, job.Template.Spec.RestartPolicy)
	assert.Equal(t, "shop", job.Template.Labels["deploy.dapr.io/project"], "the server admits this label")
	assert.NotContains(t, job.Template.Annotations, "dapr.io/enabled")
	assert.Equal(t, []string{"migrate", "up"}, job.Template.Spec.Containers[0].Command, "the image's own command starts an app")
	assert.Equal(t, podOf(t, p, "billing").InitContainers[0], job.Template.Spec.InitContainers[0])

	assert.Equal(t, p.Checksum(), mustPlan(t, migrated("").facts(t)).Checksum())
	for _, set := range []string{"apps.seed.image=shop:2", "apps.orders.image=shop:2"} {
		assert.NotEqual(t, p.Checksum(), mustPlan(t, migrated(set).facts(t)).Checksum(), set)
	}

	stopped := migrated("").facts(t)
	stopped.NoStart = true
	assert.Empty(t, mustPlan(t, stopped).Migrations)

	_, err := plan.Of(t.Context(), migrated("apps.seed.autoscaled=true").facts(t))
	assert.ErrorContains(t, err, "apps.seed.autoscaled: the app is a migration")
}

func TestAnAppThatWasLeftOutCanBecomeAMigration(t *testing.T) {
	last := mustPlan(t, migrated("apps.seed.replicas=0 apps.tables.replicas=0").facts(t))
	require.Empty(t, last.Migrations)
	facts := migrated("").after(t, last)
	facts.ResetValues = true
	facts.Cluster.Replicas = map[string]int{"seed": 0, "tables": 0}
	assert.Equal(t, plan.Never, facts.NeedOfCheck(mustPlan(t, facts), "seed"))
}

func TestAnAppGetsADatabaseWithoutARestartOfTheServer(t *testing.T) {
	last := mustPlan(t, withApps("", "appID: billing").facts(t))
	p := mustPlan(t, migrated("").after(t, last))
	assert.Equal(t, objectOf(last, "StatefulSet", "shop-postgres"), objectOf(p, "StatefulSet", "shop-postgres"))
	assert.Contains(t, p.NewPasswords, "database-billing")
	assert.NotContains(t, p.Manifest, "laptop")
	assert.Contains(t, p.Manifest, "- shop-passwords", "no app may read the passwords through its sidecar")

	pod := podOf(t, p, "billing")
	assert.Equal(t, []string{"sh", "-c", projectchart.DatabaseScript}, pod.InitContainers[0].Command)
	assert.NotRegexp(t, `\$[$(]`, projectchart.DatabaseScript, "the kubelet would expand it")
	env := pod.Containers[0].Env
	i := slices.IndexFunc(env, func(v corev1.EnvVar) bool { return v.Name == "DATABASE_URL" })
	assert.Equal(t, "postgresql://app_billing:$(DATABASE_URL_PASSWORD)@shop-postgres:5432/app_billing?sslmode=disable", env[i].Value)
	assert.Equal(t, "database-billing", env[i-1].ValueFrom.SecretKeyRef.Key)
	assert.False(t, slices.ContainsFunc(podOf(t, p, "orders").Containers[0].Env, func(v corev1.EnvVar) bool { return strings.HasPrefix(v.Name, "DATABASE") }))

	_, err := plan.Of(t.Context(), migrated("defaults.env.DATABASE_URL=x").facts(t))
	assert.ErrorContains(t, err, "apps.billing.env.DATABASE_URL")
}

func TestADatabaseAloneNeedsTheServer(t *testing.T) {
	v := withApps("", "appID: my-billing, database: true")
	v.files[store] = ""
	p := mustPlan(t, v.facts(t))
	assert.NotNil(t, objectOf(p, "StatefulSet", "shop-postgres"))
	assert.NotContains(t, p.Manifest, projectchart.PostgresVariable+"=")
	assert.Contains(t, p.Manifest, "/"+projectchart.Database("my-billing").Name()+"?")
}

func TestADatabaseIsNotLeftBehind(t *testing.T) {
	last := mustPlan(t, migrated("").facts(t))
	mustPlan(t, withApps("", "appID: billing, database: true").after(t, last)) // Migrations have no data.

	own := migrated("postgres.connectionSecret=managed")
	for want, next := range map[string]version{
		`keep "database: true" on the app billing`:      withApps("", "appID: billing"),
		"connectionSecret changes from none to managed": own,
	} {
		facts := next.after(t, last)
		facts.Cluster.Secrets["managed"] = plan.Secret{Data: map[string][]byte{"database-billing": []byte("url")}}
		_, err := plan.Of(t.Context(), facts)
		assert.ErrorContains(t, err, want)
		facts.LeaveData = true
		mustPlan(t, facts)
	}
}

func TestTheUsersServerNeedsTheURLOfEachDatabase(t *testing.T) {
	facts := migrated("postgres.connectionSecret=managed").facts(t)
	_, err := plan.Of(t.Context(), facts)
	require.ErrorContains(t, err, "into the Secret managed as the key database-billing")

	facts.Cluster.Secrets["managed"] = plan.Secret{Data: map[string][]byte{"database-billing": []byte("url")}}
	p := mustPlan(t, facts)
	assert.NotContains(t, p.NewPasswords, "database-billing")
	pod := p.Migrations[0].Spec.Template.Spec
	assert.Empty(t, pod.InitContainers)
	source := &corev1.SecretKeySelector{LocalObjectReference: corev1.LocalObjectReference{Name: "managed"}, Key: "database-billing"}
	assert.Contains(t, pod.Containers[0].Env, corev1.EnvVar{Name: "DATABASE_URL", ValueFrom: &corev1.EnvVarSource{SecretKeyRef: source}})
}

func TestARenamedSearchStoreKeepsItsTables(t *testing.T) {
	named := func(name, set string) version {
		return version{files: files{"resources/search.yaml": component(name, "search.sqlite", is("connectionString", "search.db"))}, set: set}
	}
	last := mustPlan(t, named("docs", "").facts(t))
	_, err := plan.Of(t.Context(), named("texts", "").after(t, last))
	assert.ErrorContains(t, err, "--set postgres.tablePrefixes.NEW=dapr_docs_")
	mustPlan(t, named("texts", "postgres.tablePrefixes.texts=dapr_docs_").after(t, last))
}
