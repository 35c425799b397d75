//go:build kubernetes

package kubernetes

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

const (
	stagingSpace    = "store-staging"
	productionSpace = "store-production"
	shopHost        = "shop.example.com"
)

// yearStory is the life of a product in staging and production. Its commands run in the project's directory.
type yearStory struct {
	cluster

	files    *project
	registry string
	// toShop has the arguments with which curl reaches the host name, and verifies its certificate.
	toShop    []string
	customers *customers
	// saved has the orders that were acknowledged before the backup began.
	saved []string
}

func TestYear(t *testing.T) {
	c, e := startedCluster(t).withEngine(t)
	c.loadServers(t)
	c.startIngress(t)
	s := &yearStory{cluster: c, files: c.newProject(t, e, "store", "python"), registry: c.startRegistry(t, e, "").Host + "/team"}
	s.home = s.files.path(".")
	defer c.removeProjects(t, "store", stagingSpace, productionSpace)
	s.grow(t)

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s.runSteps(t, []step{
		{name: "staging is deployed with its secret, database and migration", do: s.staging},
		{name: "its images are promoted to production", do: s.production},
		{name: "customers order under the host name", do: func(t *testing.T, _ cluster) { s.open(ctx, t) }},
		{name: "the sidecar's routes stay closed", do: s.closedRoutes, optional: true},
		{name: "a promotion without a change restarts nothing", do: s.samePromotion, optional: true},
		{name: "a secret is rotated", do: s.rotation, optional: true},
		{name: "a migration runs once", do: s.goodMigration},
		{name: "a failing migration changes nothing", do: s.failingMigration, optional: true},
		{name: "a rollback returns to the former code", do: s.rollback, optional: true},
		{name: "no order has failed", do: s.noFailure, optional: true},
		{name: "logs and traces explain an order and a crash", do: s.seeing, optional: true},
		{name: "a backup is taken under orders, with events that wait", do: s.backup},
		{name: "an alert fires when the database is down", do: s.outage, optional: true},
		{name: "the namespace is deleted, and one command restores it", do: s.restore},
		{name: "each saved order is charged once, and has its row", do: s.count},
		{name: "a server with a wrong image is taken back", do: s.wrongServers},
		{name: "a kept backup replaces a database with damaged files", do: s.damagedDatabase},
		{name: "the project moves to managed servers, despite a wrong login and a kill", do: s.moveToManagedServers},
	})
}

func (s *yearStory) write(t *testing.T, file, text string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(s.files.path(file)), 0o700))
	require.NoError(t, os.WriteFile(s.files.path(file), []byte(text), 0o600))
}

// grow gives the starter a table of sales with its migration, a payment provider's key, and a handler of jobs.
func (s *yearStory) grow(t *testing.T) {
	testdata := func(name string) string {
		text, err := os.ReadFile(filepath.Join("testdata/year", name))
		require.NoError(t, err)
		return string(text)
	}
	packages, _ := filepath.Glob("../../.cache/python/sql/lib/*/site-packages/[^p]*")
	client, _ := filepath.Glob("../../.cache/python/sql/lib/*/site-packages/pg8000*")
	require.NotEmpty(t, client, ".ci/deps year")
	for _, dir := range slices.Concat(packages, client) {
		require.NoError(t, os.CopyFS(s.files.path(filepath.Base(dir)), os.DirFS(dir)))
	}
	s.write(t, "ledger.py", testdata("ledger.py"))
	s.write(t, "migrate.py", testdata("migrate.py"))
	s.write(t, "secrets.json", `{"stripe": "sk_laptop"}`)

	edit := s.files.edit
	edit(t, "billing.py", "from models", "import ledger\nfrom models")
	edit(t, "billing.py", `@app.get("/healthz")`, testdata("routes.py.txt")+`@app.get("/healthz")`)
	edit(t, "billing.py", `f"charge-{order_id}"`, `f"charge-{order_id}@{os.urandom(8).hex()}"`) // Each call leaves a key of its own.
	edit(t, "billing.py", `    dapr.save_state(STORE, f"invoice-`, `    if sale.item == "gift" and not dapr.get_state(STORE, "wrapping").data:
        raise HTTPException(503, "There is no wrapping paper.")
    ledger.run("INSERT INTO sales VALUES (:id) ON CONFLICT DO NOTHING", id=sale.order_id)
    dapr.save_state(STORE, f"invoice-`)

	// This is all the YAML that the team writes.
	edit(t, "dapr.yaml", "- appID: billing\n", `- appID: migrate
  appDirPath: .
  command: [.venv/bin/python, migrate.py]
  database: billing
- appID: billing
  database: true
  dependsOn: {migrate: completed}
`)
	s.write(t, "environments/production/environment.yaml", `values:
  apps:
    orders: {host: `+shopHost+`, tlsSecret: shop-tls}
`)
}

func (s *yearStory) setSecret(t *testing.T, environment, value string, flags ...string) {
	t.Helper()
	s.setValue(t, value, append([]string{"-e", environment, "stripe"}, flags...)...)
}

// setValue runs "dapr secrets set" with the value on standard input.
func (s *yearStory) setValue(t *testing.T, value string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), s.cli, append([]string{"secrets", "set"}, args...)...)
	cmd.Dir = s.home
	cmd.Env = s.env
	cmd.Stdin = strings.NewReader(value + "\n")
	out, err := cmd.CombinedOutput()
	t.Logf("$ dapr %s\n%s", strings.Join(cmd.Args[1:], " "), out)
	require.NoError(t, err)
	require.NotContains(t, string(out), value)
}

type billingReport struct {
	Stripe     string
	Sales      []string
	Migrations int
}

func (s *yearStory) report(t *testing.T, environment string) (r billingReport) {
	t.Helper()
	eventually.NoError(t, time.Minute, func() error {
		out, err := s.run(t, s.cli, "invoke", "-e", environment, "-a", "billing", "-v", "GET", "-m", "report")
		if err != nil {
			return errors.New(out)
		}
		return json.NewDecoder(strings.NewReader(out)).Decode(&r)
	})
	return r
}

func (s *yearStory) invoke(t *testing.T, app string, args ...string) string {
	t.Helper()
	return s.dapr(t, append([]string{"invoke", "-e", "production", "-a", app}, args...)...)
}

// ofApps returns a field of the apps' pods that are not ending. The selector is empty, or begins with a comma.
func (s *yearStory) ofApps(t *testing.T, namespace, selector, field string) string {
	t.Helper()
	return s.kubectl(t, "get", "pods", "-n", namespace, "-l", "app.kubernetes.io/component=app"+selector, "-o",
		`go-template={{range .items}}{{if not .metadata.deletionTimestamp}}{{`+field+`}} {{end}}{{end}}`)
}

const (
	podName  = ".metadata.name"
	podImage = "(index .spec.containers 0).image"
)

func (s *yearStory) staging(t *testing.T, _ cluster) {
	s.dapr(t, "lint")
	s.restrictedProject(t, stagingSpace)
	s.setSecret(t, "staging", "sk_staging", "--context", "kubeone")
	s.dapr(t, "deploy", "-e", "staging", "--image-registry", s.registry, "--yes")
	require.Equal(t, billingReport{Stripe: "sk_staging", Sales: []string{}, Migrations: 1}, s.report(t, "staging"))
	require.Contains(t, s.dapr(t, "deploy", "-e", "staging"), "up to date")
}

// addCertificate stands for cert-manager.
func (s *yearStory) addCertificate(t *testing.T) {
	certificate, key := s.files.newCertificate(t, shopHost)
	s.kubectl(t, "create", "secret", "tls", "shop-tls", "-n", productionSpace, "--cert", certificate, "--key", key)
	s.toShop = []string{"--cacert", certificate, "--connect-to", shopHost + ":443:127.0.0.1:" + ingressPort}
}

func (s *yearStory) production(t *testing.T, _ cluster) {
	s.restrictedProject(t, productionSpace)
	s.addCertificate(t)
	s.setSecret(t, "production", "sk_live_1", "--context", "kubeone")
	s.dapr(t, "promote", "staging", "production", "--yes")
	require.Equal(t, s.ofApps(t, stagingSpace, "", podImage), s.ofApps(t, productionSpace, "", podImage))
	require.Equal(t, billingReport{Stripe: "sk_live_1", Sales: []string{}, Migrations: 1}, s.report(t, "production"))
	require.Regexp(t, `(?s)billing.*orders.*`+shopHost, s.dapr(t, "status", "-e", "production"))
	s.dapr(t, "doctor", "-e", "production")
}

// status returns the status code of a request for a path of the host name.
func (s *yearStory) status(t *testing.T, method, path string) string {
	t.Helper()
	curl := s.curlOnNode(slices.Concat(s.toShop, []string{"--output", "/dev/null", "--write-out", "%{http_code}", "--request", method, "https://" + shopHost + path})...)
	out, _ := s.run(t, curl[0], curl[1:]...)
	return out
}

func (s *yearStory) open(ctx context.Context, t *testing.T) {
	eventually.Within(t, time.Minute, func() bool { return s.status(t, "GET", "/healthz") == "200" }, "the host name does not respond")
	s.customers = s.startCustomers(ctx, "steady", append(slices.Clone(s.toShop), "https://"+shopHost+"/orders")...)
	s.invoke(t, "orders", "-m", "orders", "-d", `{"id": "piano-1", "item": "piano", "total": 5000}`)
}

func (s *yearStory) closedRoutes(t *testing.T, _ cluster) {
	for _, path := range []string{"/orders/piano-1/approve", "/dapr/subscribe", "/job/nightly"} {
		assert.Contains(t, []string{"401", "403", "404", "503"}, s.status(t, "POST", path), path)
	}
	require.Contains(t, s.invoke(t, "orders", "-v", "GET", "-m", "orders/piano-1"), "RUNNING")
}

func (s *yearStory) samePromotion(t *testing.T, _ cluster) {
	before := s.ofApps(t, productionSpace, "", podName)
	require.Contains(t, s.dapr(t, "promote", "staging", "production", "--yes"), "up to date")
	require.Equal(t, before, s.ofApps(t, productionSpace, "", podName))
}

func (s *yearStory) rotation(t *testing.T, _ cluster) {
	orders := s.ofApps(t, productionSpace, ",app.kubernetes.io/name=orders", podName)
	s.setSecret(t, "production", "sk_live_2", "--used-by", "billing")
	require.Equal(t, orders, s.ofApps(t, productionSpace, ",app.kubernetes.io/name=orders", podName))
	require.Equal(t, "sk_live_2", s.report(t, "production").Stripe)
	require.Equal(t, "sk_staging", s.report(t, "staging").Stripe)
	list := s.dapr(t, "secrets", "list", "-e", "production")
	require.Contains(t, list, "stripe")
	require.NotContains(t, list, "sk_")
	require.Contains(t, s.dapr(t, "promote", "staging", "production", "--yes"), "up to date")
}

func (s *yearStory) goodMigration(t *testing.T, _ cluster) {
	s.files.edit(t, "migrate.py", "# next step", `ledger.run("ALTER TABLE sales ADD COLUMN IF NOT EXISTS note text")`+"\n# next step")
	s.files.edit(t, "orders.py", "No order has this ID.", "There is no such order.")
	s.dapr(t, "deploy", "-e", "staging", "--yes")
	out := s.dapr(t, "promote", "staging", "production", "--yes")
	require.Regexp(t, `(?s)Replaying.*Backing up.*migrate.*Upgrading`, out)
	require.Equal(t, 2, s.report(t, "production").Migrations)
	require.Contains(t, s.daprFails(t, "invoke", "-e", "production", "-a", "orders", "-v", "GET", "-m", "orders/none"), "There is no such order.")
}

func (s *yearStory) failingMigration(t *testing.T, _ cluster) {
	before := s.ofApps(t, productionSpace, "", podName)
	defer s.files.edit(t, "migrate.py", "# next step", `ledger.run("ALTER TABLE sails ADD COLUMN wind text")`)()
	require.Contains(t, s.daprFails(t, "deploy", "-e", "production", "--yes"), `relation "sails" does not exist`)
	require.Equal(t, before, s.ofApps(t, productionSpace, "", podName))
	require.Regexp(t, `migrate +failed`, s.dapr(t, "status", "-e", "production"))
}

func (s *yearStory) rollback(t *testing.T, _ cluster) {
	require.Regexp(t, `(?s)migration.*not undone`, s.dapr(t, "rollback", "-e", "production", "--yes"))
	require.Contains(t, s.daprFails(t, "invoke", "-e", "production", "-a", "orders", "-v", "GET", "-m", "orders/none"), "No order has this ID.")
	report := s.report(t, "production")
	require.Equal(t, 2, report.Migrations)
	require.Equal(t, "sk_live_2", report.Stripe)
}

func (s *yearStory) noFailure(t *testing.T, _ cluster) {
	placed, failures := s.customers.acknowledged()
	require.Empty(t, failures)
	require.Greater(t, len(placed), 100)
}

// await repeats a command until its output has a text.
func (s *yearStory) await(t *testing.T, want string, args ...string) {
	t.Helper()
	eventually.NoError(t, 2*time.Minute, func() error {
		if out, _ := s.run(t, s.cli, args...); !strings.Contains(out, want) {
			return fmt.Errorf("dapr %s: %s", strings.Join(args, " "), out)
		}
		return nil
	})
}

func (s *yearStory) seeing(t *testing.T, _ cluster) {
	s.dapr(t, "invoke", "-e", "staging", "-a", "orders", "-m", "orders", "-f", "order.json")
	s.await(t, "Invoice for order hat-1", "logs", "-e", "staging", "-a", "billing")
	trace := regexp.MustCompile(`[0-9a-f]{32}`).FindString(s.dapr(t, "workflow", "explain", "-e", "staging", "-a", "orders", "hat-1"))
	require.NotEmpty(t, trace)
	s.await(t, "billing", "trace", "-e", "staging", trace)

	s.daprFails(t, "invoke", "-e", "staging", "-a", "billing", "-m", "crash")
	s.await(t, "The printer is on fire", "logs", "-e", "staging", "-a", "billing")
	s.dapr(t, "undeploy", "-e", "staging")
}

func (s *yearStory) backup(t *testing.T, _ cluster) {
	s.invoke(t, "orders", "-m", "orders", "-d", `{"id": "gift-1", "item": "gift", "total": 5}`)
	s.await(t, "COMPLETED", "invoke", "-e", "production", "-a", "orders", "-v", "GET", "-m", "orders/gift-1")
	port := s.forwardSidecar(t, productionSpace, "billing")
	out, err := s.run(t, "curl", "--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--json", `{"schedule": "@every 10s"}`,
		"http://127.0.0.1:"+port+"/v1.0/jobs/nightly")
	require.NoError(t, err, out)

	s.saved, _ = s.customers.acknowledged()
	s.dapr(t, "backup", "-e", "production", "-o", "../shop.backup")
	s.customers.stop()
	require.NotContains(t, s.report(t, "production").Sales, "gift-1")
}

func (s *yearStory) outage(t *testing.T, _ cluster) {
	rules := s.kubectl(t, "get", "configmap", "store-alerts", "-n", productionSpace, "-o", "go-template={{range .data}}{{.}}{{end}}")
	s.startPrometheus(t, productionSpace, rules)
	awaitAll := func(limit time.Duration, expression, label string, want ...string) {
		eventually.NoError(t, limit, func() error {
			got, err := s.query(t, expression, label)
			if err == nil && !slices.Equal(got, want) {
				err = fmt.Errorf("%s has %q", expression, got)
			}
			return err
		})
	}
	awaitAll(time.Minute, "up == 1", "namespace", productionSpace, productionSpace)
	const firing = `count by (alertname) (ALERTS{alertstate="firing", alertname=~".*Down"})`
	awaitAll(time.Second, firing, "alertname")

	s.kubectl(t, "scale", "statefulset", "store-postgres", "-n", productionSpace, "--replicas=0")
	awaitAll(6*time.Minute, firing, "alertname", "DaprProjectDatabaseDown")
	require.Regexp(t, `(?i)postgres|database`, s.daprFails(t, "doctor", "-e", "production"))
	require.Contains(t, s.dapr(t, "backup", "-e", "production", "--list"), "-manual.backup")
}

func (s *yearStory) restore(t *testing.T, _ cluster) {
	s.kubectl(t, "delete", "namespace", productionSpace)
	whole, err := os.ReadFile(s.files.path("../shop.backup"))
	require.NoError(t, err)
	s.write(t, "../cut.backup", string(whole[:len(whole)-100]))
	s.daprFails(t, "restore", "-e", "production", "-f", "../cut.backup", "--yes")
	require.NotContains(t, s.kubectl(t, "get", "namespaces"), productionSpace)

	s.restrictedProject(t, productionSpace)
	s.addCertificate(t)
	s.setSecret(t, "production", "sk_live_2")
	s.dapr(t, "restore", "-e", "production", "-f", "../shop.backup", "--yes")
	eventually.Within(t, time.Minute, func() bool { return s.status(t, "GET", "/healthz") == "200" }, "the host name does not respond")
}

func (s *yearStory) count(t *testing.T, _ cluster) {
	s.dapr(t, "state", "set", "-e", "production", "-a", "billing", "wrapping", "1")
	s.invoke(t, "orders", "-m", "orders/piano-1/approve")
	s.dapr(t, "state", "delete", "-e", "production", "-a", "billing", "closed-nightly")
	s.await(t, "true", "state", "get", "-e", "production", "-a", "billing", "closed-nightly")

	all := slices.Concat(s.saved, []string{"gift-1", "piano-1"})
	t.Logf("%d orders", len(all))
	eventually.NoError(t, 5*time.Minute, func() error {
		sales := s.report(t, "production").Sales
		if missing := slices.DeleteFunc(slices.Clone(all), func(id string) bool { return slices.Contains(sales, id) }); len(missing) > 0 {
			return fmt.Errorf("these orders have no row: %q", missing)
		}
		return nil
	})
	keys := s.kubectl(t, "exec", "-n", productionSpace, "store-postgres-0", "--", "sh", "-c",
		`PGPASSWORD=$POSTGRES_PASSWORD psql -h 127.0.0.1 -U postgres -Atc "select key from dapr_statestore_state where key like 'billing%'"`)
	for _, id := range all {
		assert.Equal(t, 1, strings.Count(keys, "charge-"+id+"@"), "the charges of %s", id)
	}
	s.dapr(t, "doctor", "-e", "production")
}
