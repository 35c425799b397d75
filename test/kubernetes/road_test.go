//go:build kubernetes

package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/dockerengine"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/roadtest"
)

const (
	roadStaging    = "shop-staging"
	roadProduction = "shop-production"
)

// roadAnswers has what the reader types, by a part of the command. To any other command, the reader says yes.
var roadAnswers = map[string]string{
	" stripe":           "sk_live_1",
	" connectionString": "postgresql://postgres:any@postgres.default:5432/sidecars",
	" database-billing": "postgresql://postgres:any@postgres.default:5432/billing",
	" password":         "open sesame",
}

// reader follows the guides Deploy and Production.
type reader struct {
	cluster

	engine *dockerengine.Engine
	// workDir is the reader's working directory.
	workDir string
	// own replaces the registry, the contexts and the host of Redis with the reader's.
	own *strings.Replacer
	// outputs are compared at the end, so that one which differs does not hide the later steps.
	outputs []output
}

// output is what the command of a step has printed.
type output struct {
	roadtest.Step

	text string
}

// TestRoad writes the files of docs/guide/deploy.md and production.md, and runs their commands as they are printed.
func TestRoad(t *testing.T) {
	c, e := startedCluster(t).withEngine(t)
	c.env = slices.Concat(c.env, []string{"PATH=" + filepath.Dir(c.cli) + ":" + os.Getenv("PATH")})
	c.loadServers(t)
	c.startIngress(t)
	c.startManagedServers(t)
	defer c.removeManagedServers(t)
	r := &reader{cluster: c, engine: e, workDir: c.home, own: strings.NewReplacer(
		"registry.example.com", c.startRegistry(t, e, "").Host,
		"--context test", "--context kubeone",
		"--context live", "--context kubeone",
		"redis.example.com", "redis-master.default",
	)}
	defer c.removeProjects(t, roadStaging, roadProduction)

	var steps []step
	for _, s := range roadtest.Steps(t, "../..") {
		steps = append(steps, step{name: s.Command + s.File, do: func(t *testing.T, _ cluster) { r.follow(t, s) }, optional: onlyReads(s)})
		if strings.Contains(s.Command, "--production") {
			steps = append(steps, step{name: "the doctor misses only further nodes", do: r.isFitForProduction, optional: true})
		}
	}
	defer func() {
		for _, o := range r.outputs {
			assert.Regexp(t, o.OutputPattern(), o.text, o.Command)
		}
	}()
	c.runSteps(t, append(steps, step{name: "the shop has kept its order, and takes a new one", do: r.sells}))
}

// onlyReads reports whether the later steps can succeed although this one has failed.
func onlyReads(s roadtest.Step) bool {
	return slices.ContainsFunc([]string{"doctor", "logs", "status", "workflow explain"}, func(name string) bool {
		return strings.HasPrefix(s.Command, "dapr "+name)
	})
}

// startManagedServers runs a PostgreSQL and a Redis outside the project.
func (c cluster) startManagedServers(t *testing.T) {
	c.load(t, postgresImage(t))
	c.loadRedis(t)
	c.kubectl(t, "apply", "-f", "testdata/move/postgres.yaml", "-f", sample("redis"))
	c.waitForPod(t, "app=postgres", "1/1")
	c.sql(t, "CREATE DATABASE sidecars")
	c.sql(t, "CREATE DATABASE billing")
}

func (c cluster) removeManagedServers(t *testing.T) {
	c.kubectl(t, "delete", "-f", "testdata/move/postgres.yaml", "-f", sample("redis"))
}

func (r *reader) follow(t *testing.T, s roadtest.Step) {
	if s.File != "" {
		s.Text = r.own.Replace(s.Text)
		s.Edit(t, r.workDir)
		return
	}
	if dir, is := strings.CutPrefix(s.Command, "cd "); is {
		r.workDir = filepath.Join(r.workDir, dir)
		r.engine.ProvideBases(t, filepath.Join(r.workDir, "Dockerfile"))
		return
	}
	out, err := r.enter(t, r.own.Replace(s.Command))
	require.Equal(t, s.Fails, err != nil, "the command has ended with: %v", err)
	r.outputs = append(r.outputs, output{s, out})
}

// enter runs a command in a shell. Its standard input is a terminal, because the questions need one.
func (r *reader) enter(t *testing.T, command string) (string, error) {
	t.Helper()
	keyboard, terminal, err := pty.Open()
	require.NoError(t, err)
	defer keyboard.Close()
	defer terminal.Close()
	answer := "y\ny\ny"
	for part, value := range roadAnswers {
		if strings.Contains(command, part) {
			answer = value
		}
	}
	_, err = keyboard.WriteString(answer + "\n")
	require.NoError(t, err)

	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", "-c", command)
	cmd.Dir = r.workDir
	cmd.Env = r.env
	cmd.Stdin = terminal
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	t.Logf("$ %s\n%s", command, out)
	return string(out), err
}

// isFitForProduction accepts the warnings that need further nodes, because the cluster has one.
func (r *reader) isFitForProduction(t *testing.T, c cluster) {
	for _, f := range c.doctor(t, "--production") {
		if f.Check != "spread" {
			assert.Contains(t, []string{"ok", "info"}, f.Level, "%+v", f)
		}
	}
}

// sells reads an invoice from before the restores, and places an order under the host name.
func (r *reader) sells(t *testing.T, c cluster) {
	curl := c.curlOnNode("--fail-with-body", "--insecure", "--connect-to", shopHost+":443:127.0.0.1:"+ingressPort,
		"--json", `{"id": "hat-2", "item": "hat", "total": 20}`, "https://"+shopHost+"/orders")
	eventually.NoError(t, time.Minute, func() error {
		if out, err := c.run(t, curl[0], curl[1:]...); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
	c.home = r.workDir
	// The text for a missing invoice is that of the release to which the reader has rolled back.
	for id, want := range map[string]string{"hat-1": `"total":20`, "hat-2": `"total":20`, "none": "No invoice has this ID."} {
		eventually.NoError(t, 2*time.Minute, func() error {
			out, _ := c.run(t, c.cli, "invoke", "-e", "production", "-a", "billing", "-v", "GET", "-m", "invoices/"+id)
			if !strings.Contains(out, want) {
				return fmt.Errorf("the invoice %s: %s", id, out)
			}
			return nil
		})
	}
	query := func(statement string) string {
		return c.kubectl(t, "exec", "postgres", "--", "psql", "-h", "127.0.0.1", "-d", "sidecars", "-Atc", statement)
	}
	rows := query("SELECT key, encode(value, 'escape') FROM " + query("SELECT tablename FROM pg_tables WHERE tablename LIKE '%statestore_state'"))
	assert.Contains(t, rows, "invoice-hat-2")
	assert.NotContains(t, rows, `"item"`, "the values are encrypted")
}
