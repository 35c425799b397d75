package starter

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
)

// The service stock responds to /key with a secret, and to /nightly by scheduling a job.
const (
	pythonStock = `import os

import uvicorn
from dapr.clients import DaprClient, Job
from fastapi import FastAPI

dapr = DaprClient()
app = FastAPI()


@app.post("/key")
def key() -> dict:
    return dict(dapr.get_secret("secrets", "supplier-key").secret)


@app.post("/nightly")
def nightly() -> None:
    dapr.schedule_job_alpha1(Job(name="refill", schedule="@every 24h"))


@app.get("/healthz")
def check_health() -> None:
    pass


uvicorn.run(app, port=int(os.environ["APP_PORT"]), log_level="warning")
`
	javascriptStock = `import { DaprClient } from "@dapr/dapr";
import express from "express";

const dapr = new DaprClient();
const job = "http://127.0.0.1:" + process.env.DAPR_HTTP_PORT + "/v1.0/jobs/refill";

express()
  .get("/healthz", (req, res) => res.end())
  .post("/key", async (req, res) => res.json(await dapr.secret.get("secrets", "supplier-key")))
  .post("/nightly", async (req, res) => res.sendStatus((await fetch(job, { method: "POST", body: '{"schedule": "@every 24h"}' })).status))
  .listen(Number(process.env.APP_PORT), "127.0.0.1");
`
)

// TestGrownProjectsKeepTheirDataApart adds a service and a secret to a project, and runs it and its clone in turn.
func TestGrownProjectsKeepTheirDataApart(t *testing.T) {
	for _, project := range []struct{ language, file, source string }{
		{"python", "stock.py", pythonStock},
		{"javascript", "stock.js", javascriptStock},
	} {
		t.Run(project.language, func(t *testing.T) {
			m := newMachine(t, project.language)
			require.NoError(t, os.WriteFile(filepath.Join(m.dir, "my-shop", project.file), []byte(project.source), 0o600))
			m.copyEntry(t, "orders", "stock")
			m.sh(t, `echo '{"supplier-key": "key-of-the-first"}' >my-shop/secrets.json`)
			m.sh(t, "cd my-shop && git init --quiet && git add . && git -c user.name=test -c user.email=test@example.com commit --quiet -m shop")
			m.sh(t, "git clone --quiet my-shop clone")
			assert.NoFileExists(t, filepath.Join(m.dir, "clone", "secrets.json"))
			assert.NotContains(t, m.sh(t, "dapr lint clone"), "warning")

			m.runProject(t, "my-shop", func() {
				assert.Contains(t, m.sh(t, "dapr invoke -a stock -m key"), "key-of-the-first")
				m.sh(t, "dapr invoke -a stock -m nightly")
				m.sh(t, `dapr invoke -a orders -m orders -d '{"id": "piano-1", "item": "piano", "total": 5000}'`)
				m.sh(t, m.orderCommand)
				m.awaitInvoice(t, "hat-1")
				// This event is left waiting for billing.
				m.sh(t, "dapr invoke -a billing -v GET -o raw -m invoices/hat-1 | sed s/hat-1/cap-1/ >sale.json")
				m.sh(t, "dapr stop billing && dapr publish -i orders -p pubsub -t sales -f sale.json")
			})

			m.runProject(t, "clone", func() {
				m.checkEmpty(t)
				m.sh(t, `echo '{"supplier-key": "key-of-the-clone"}' >clone/secrets.json`)
				// The new file restarts the apps.
				eventually.Within(t, eventually.Limit, func() bool {
					key, _ := m.command("dapr invoke -a stock -m key").Output()
					return strings.Contains(string(key), "key-of-the-clone")
				}, "the clone has its own key")
			})

			m.runProject(t, "my-shop", func() {
				m.awaitInvoice(t, "cap-1")
				assert.Contains(t, m.sh(t, m.orderCommand), "exists already")
				assert.Contains(t, m.sh(t, "dapr jobs"), "app/stock/refill")
				m.sh(t, "dapr workflow raise-event piano-1/approval -a orders")
				m.awaitInvoice(t, "piano-1")
			})

			m.sh(t, "cd my-shop/tests && dapr reset --yes")
			m.runProject(t, "my-shop", func() { m.checkEmpty(t) })
		})
	}
}

// copyEntry adds an app to the run file as a user would: it copies an entry, and changes the ID and the command.
func (m *machine) copyEntry(t *testing.T, from, to string) {
	t.Helper()
	path := filepath.Join(m.dir, "my-shop", "dapr.yaml")
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	entry := regexp.MustCompile(`- appID: ` + from + `.*\n(  .*\n)+`).FindString(string(text))
	require.NotEmpty(t, entry)
	grown := strings.Replace(string(text), entry, entry+strings.ReplaceAll(entry, from, to), 1)
	require.NoError(t, os.WriteFile(path, []byte(grown), 0o600))
}

// runProject calls use while the project in a directory runs.
func (m *machine) runProject(t *testing.T, dir string, use func()) {
	t.Helper()
	m.runCommand = "dapr run -f " + dir
	run := m.start(t)
	use()
	m.sh(t, "dapr stop -f "+dir)
	<-run.Exited
}

func (m *machine) awaitInvoice(t *testing.T, id string) {
	t.Helper()
	eventually.Within(t, eventually.Limit, func() bool { return m.command("dapr invoke -a billing -v GET -m invoices/"+id).Run() == nil }, "the invoice %s", id)
}

// checkEmpty expects that the running project has no workflow, job, state or event of an earlier run.
func (m *machine) checkEmpty(t *testing.T) {
	t.Helper()
	assert.NotContains(t, m.sh(t, "dapr workflow list -a orders"), "piano-1")
	assert.NotContains(t, m.sh(t, "dapr jobs"), "refill")
	assert.NotContains(t, m.sh(t, "dapr state list -a billing"), "hat-1")
	assert.NotContains(t, m.sh(t, m.orderCommand), "exists already")
	m.awaitInvoice(t, "hat-1") // An earlier event would have come before this one.
	assert.ElementsMatch(t, []string{"charge-hat-1", "invoice-hat-1"}, strings.Fields(m.sh(t, "dapr state list -a billing")))
}

// TestTheLockFileOfJavaScriptStaysCurrent edits the dependencies by hand, after which the Dockerfile must still build.
func TestTheLockFileOfJavaScriptStaysCurrent(t *testing.T) {
	m := newMachine(t, "javascript")
	m.sh(t, `cd my-shop && mkdir prices && echo '{"name": "prices", "version": "1.0.0"}' >prices/package.json`)
	run := m.start(t)

	m.sh(t, `sed -i 's|"express": |"prices": "file:prices", &|' my-shop/package.json`)
	run.WaitLog("orders: A restart was requested")
	assert.NotContains(t, m.sh(t, "cat my-shop/package-lock.json"), `"resolved": "http`, "a lock file names no registry")
	m.sh(t, "cd my-shop && npm ci --dry-run --omit=dev --no-audit --no-fund --ignore-scripts")

	// As after "git pull", only the lock file changes.
	installs := len(run.Lines("Running the step install"))
	m.sh(t, "echo >>my-shop/package-lock.json")
	eventually.Within(t, eventually.Limit, func() bool { return len(run.Lines("Running the step install")) > installs }, "another installation")
}
