package workflows

import (
	"bytes"
	"database/sql"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"github.com/dapr/durabletask-go/api"
	"github.com/dapr/durabletask-go/api/protos"
	"github.com/dapr/durabletask-go/task"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// movingShop is an app whose calls are counted across all its machines.
type movingShop struct {
	t    *testing.T
	port int

	mu    sync.Mutex
	calls map[string]int
}

func newMovingShop(t *testing.T) *movingShop {
	t.Helper()
	s := &movingShop{t: t, calls: make(map[string]int)}
	s.port = rig.ServeApp(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/dapr/config":
			fmt.Fprint(w, `{"entities":["Cart"]}`)
		case "/dapr/subscribe":
			fmt.Fprint(w, `[]`)
		default:
			s.add(r.URL.Path, 1)
		}
	}))
	return s
}

func (s *movingShop) add(name string, n int) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.calls[name] += n
	return s.calls[name]
}

func (s *movingShop) count(name string) int { return s.add(name, 0) }

// order waits for a child, a timer or an event, between two activities.
func (s *movingShop) code() code {
	order := func(ctx *task.WorkflowContext) (any, error) {
		if err := ctx.CallActivity("step", task.WithActivityInput("before "+ctx.ID)).Await(nil); err != nil {
			return nil, err
		}
		var wait task.Task
		switch ctx.ID {
		case "parent":
			wait = ctx.CallChildWorkflow("order", task.WithChildWorkflowInstanceID("child"))
		case "timer":
			wait = ctx.CreateTimer(2 * time.Second)
		default:
			wait = ctx.WaitForSingleEvent("go", time.Hour)
		}
		if err := wait.Await(nil); err != nil {
			return nil, err
		}
		return "done", ctx.CallActivity("step", task.WithActivityInput("after "+ctx.ID)).Await(nil)
	}
	step := func(ctx task.ActivityContext) (any, error) {
		var name string
		err := ctx.GetInput(&name)
		s.add(name, 1)
		return "secret-result", err
	}
	return code{workflows: map[string]task.Workflow{"order": order}, activities: map[string]task.Activity{"step": step}}
}

// place is a machine with the files of the shop.
type place struct {
	*rig.Machine
	flags []string
}

// newPlace writes the files for an encrypted actor store, a store that apps share, and signed histories.
func newPlace(m *rig.Machine, store, driver, setting, value string) place {
	m.T.Helper()
	writeKeys(m, firstKey, "")
	resources, config := m.T.TempDir(), filepath.Join(m.Home, "signing.yaml")
	replaceFile(m.T, config, configuration("{mtls: {enabled: true}, features: [{name: WorkflowHistorySigning, enabled: true}]}"))
	replaceFile(m.T, filepath.Join(resources, "all.yaml"), fmt.Sprintf(`apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: %s}
spec:
  type: %s
  metadata:
    - {name: %s, value: %q}
    - {name: actorStateStore, value: "true"}
    - {name: encryptActorState, value: "true"}
    - {name: primaryEncryptionKey, secretKeyRef: {name: primary}}
auth: {secretStore: keys}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: keys}
spec: {type: secretstores.local.file, metadata: [{name: secretsFile, value: %q}]}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: pubsub}
spec: {type: pubsub.in-memory}
---
apiVersion: dapr.io/v1alpha1
kind: Component
metadata: {name: views}
spec: {type: %[2]s, metadata: [{name: %[3]s, value: %[4]q}, {name: keyPrefix, value: name}]}
`, store, driver, setting, value, filepath.Join(m.Home, "keys.json")))
	return place{m, []string{"--resources-path", resources, "--config", config}}
}

func (p place) start(s *movingShop) *app {
	p.T.Helper()
	a := appOf(p.Start("shop", withMTLS(p.Machine, rig.Given{AppPort: s.port, Args: p.flags})))
	a.work(s.code())
	return a
}

// transfer starts "dapr state export" or "import".
func (p place) transfer(args ...string) *rig.Process {
	p.T.Helper()
	return rig.Spawn(p.T, p.Home, "dapr", slices.Concat([]string{"state"}, args, []string{"--app-id", "shop"}, p.flags), nil)
}

func (p place) dapr(args ...string) string {
	p.T.Helper()
	return exits(rig.Spawn(p.T, p.Home, "dapr", args, nil), 0)
}

// exits returns the output of a command that must end with a code.
func exits(command *rig.Process, code int) string {
	command.T.Helper()
	require.Equal(command.T, code, command.Wait(), command.Log())
	return command.Log()
}

// stallingProxy forwards to a server, apart from the first request that has a text. It then discards all that this
// client sends, and closes gone when the client disconnects.
type stallingProxy struct {
	address string
	stalled atomic.Bool
	gone    chan struct{}
}

func newStallingProxy(t *testing.T, server string, text []byte) *stallingProxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	p := &stallingProxy{address: l.Addr().String(), gone: make(chan struct{})}
	go func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			go p.forward(client, server, text)
		}
	}()
	return p
}

func (p *stallingProxy) forward(client net.Conn, server string, text []byte) {
	defer client.Close()
	upstream, err := net.Dial("tcp", server)
	if err != nil {
		return
	}
	defer upstream.Close()
	go io.Copy(client, upstream)
	var seen bytes.Buffer
	for buffer := make([]byte, 64<<10); ; {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		seen.Write(buffer[:n])
		if bytes.Contains(seen.Bytes(), text) && !p.stalled.Swap(true) {
			io.Copy(io.Discard, client)
			close(p.gone)
			return
		}
		upstream.Write(buffer[:n])
	}
}

// fill gives the shop one of everything that an export has. It returns the expiry of the value "session".
func (a *app) fill() (expiry time.Time) {
	a.T.Helper()
	for path, body := range map[string]string{
		"/v1.0/state/statestore": `[{"key":"cart","value":"secret-value"},{"key":"session","value":1,"metadata":{"ttlInSeconds":"3600"}}]`,
		"/v1.0/state/views":      `[{"key":"home","value":"last-row-of-the-export"}]`,
		"/v1.0/jobs/report":      `{"dueTime":"1h"}`,
		"/v1.0/publish/pubsub/mail?metadata.deliverAfter=1h&metadata.deliverKey=ann": `{}`,
	} {
		a.Call(http.MethodPost, path, body).Is(a.T, http.StatusNoContent, "")
	}
	a.fillCart()
	a.Call(http.MethodPost, "/v1.0/actors/Cart/1/reminders/nudge", `{"dueTime":"1s","period":"1s"}`).Is(a.T, http.StatusNoContent, "")
	for _, id := range []api.InstanceID{"event", "parent", "timer"} {
		a.run("order", api.WithInstanceID(id), api.WithInput("secret-input"))
	}
	for _, id := range []api.InstanceID{"event", "child", "timer"} {
		a.Await("the instance waits", func() bool {
			history, _ := a.hub.GetInstanceHistory(a.ctx(), &protos.GetInstanceHistoryRequest{InstanceId: string(id)})
			return slices.ContainsFunc(history.GetEvents(), func(e *protos.HistoryEvent) bool { return e.GetTimerCreated() != nil })
		})
	}
	return a.expiry()
}

func (a *app) expiry() time.Time {
	a.T.Helper()
	res, err := a.GetState(a.ctx(), &runtimev1.GetStateRequest{StoreName: "statestore", Key: "session"})
	require.NoError(a.T, err)
	expiry, err := time.Parse(time.RFC3339, res.GetMetadata()["ttlExpireTime"])
	require.NoError(a.T, err)
	return expiry
}

// finish checks that all the work of fill goes on, and that none of it is repeated.
func (s *movingShop) finish(p place, store string) *app {
	s.t.Helper()
	const reminder = "/actors/Cart/1/method/remind/nudge"
	before := s.count(reminder)
	a := p.start(s)
	a.Call(http.MethodGet, "/v1.0/state/"+store+"/cart", "").Is(s.t, http.StatusOK, `"secret-value"`)
	a.Await("the reminder fires", func() bool { return s.count(reminder) > before })
	a.Call(http.MethodGet, cartState+"/items", "").Is(s.t, http.StatusOK, `"secret-actor-state"`)
	for _, id := range []api.InstanceID{"event", "child"} {
		require.NoError(s.t, a.client.RaiseEvent(a.ctx(), id, "go"))
	}
	for _, id := range []string{"event", "child", "parent", "timer"} {
		assert.Equal(s.t, `COMPLETED "done"`, a.result(api.InstanceID(id)), id)
		assert.Equal(s.t, []int{1, 1}, []int{s.count("before " + id), s.count("after " + id)}, id)
	}
	assert.Contains(s.t, p.dapr("workflow", "list", "--app-id", "shop"), "parent")
	p.dapr("scheduler", "get", "app/shop/report", "event/shop/pubsub/mail/ann")
	assert.NotContains(s.t, a.Log(), "dapr state import")
	return a
}

func sqlitePlace(m *rig.Machine, file string) place {
	return newPlace(m, "statestore", "state.sqlite", "connectionString", filepath.Join(m.Home, file))
}

func TestAnAppMovesToAnotherMachineAndStore(t *testing.T) {
	tier.Second(t, "starts a dozen sidecars")
	t.Parallel()
	shop := newMovingShop(t)
	source := sqlitePlace(rig.NewMachine(t), "state.db")
	file := filepath.Join(t.TempDir(), "shop.state")
	a := source.start(shop)
	assert.Contains(t, exits(source.transfer("export", "-o", file), 1), "dapr stop shop")
	a.fill()
	a.Stop()
	neighbor := source.Start("blog", withMTLS(source.Machine, rig.Given{Args: source.flags}))
	assert.Regexp(t, `the app blog .* key prefix of views`, exits(source.transfer("export", "-o", file), 1))
	assert.NoFileExists(t, file)
	neighbor.Stop()

	// The first attempt must not make the store known to the other machine's scheduler.
	elsewhere := place{rig.NewMachine(t), source.flags[:2]}
	for range 2 {
		assert.Contains(t, exits(elsewhere.transfer("export", "-o", file), 1), "remembers another scheduler")
	}

	out := exits(source.transfer("export", "-o", file), 0)
	assert.Regexp(t, `Store statestore \(state.sqlite, .*all.yaml\): 2 values, 4 workflows`, out)
	assert.Regexp(t, `1 job, 1 reminder, \d+ workflow timers, 1 delayed event`, out)
	data, err := os.ReadFile(file)
	require.NoError(t, err)
	for _, text := range []string{"secret-value", "secret-actor-state", "secret-input", "secret-result"} {
		assert.False(t, contains(data, text), text)
	}

	proxy := newStallingProxy(t, servers.Redis(t), []byte("last-row-of-the-export"))
	target := newPlace(rig.NewMachine(t), "main", "state.redis", "redisHost", proxy.address)
	require.NoError(t, os.CopyFS(filepath.Join(target.Folder, "authority"), os.DirFS(filepath.Join(source.Folder, "authority"))))
	assert.Contains(t, exits(target.transfer("import", "-f", file), 1), "--rename-store statestore=NAME")
	command := []string{"import", "-f", file, "--rename-store", "statestore=main"}
	killed := target.transfer(command...)
	killed.Await("the import has written the first store", proxy.stalled.Load)
	killed.Kill()
	rig.Next(t, proxy.gone)
	assert.Contains(t, exits(target.transfer("export", "-o", file), 1), "dapr state import")
	assert.Contains(t, exits(target.transfer(command...), 0), "Store main (state.redis")
	assert.Contains(t, exits(target.transfer(append(command, "-o", "json")...), 0), `"imported": 0`)

	// A deleted job looks like one that has fired.
	target.dapr("scheduler", "delete", "app/shop/report")
	assert.Regexp(t, `nothing was imported: .*job "report"`, exits(target.transfer(command...), 1))
	exits(target.transfer(append(command, "--overwrite")...), 0)

	a = shop.finish(target, "main")
	shop.restoreInPlace(a, target, "main", command)
}

// restoreInPlace adds data to an app that has finished its work, and returns it to the export.
func (s *movingShop) restoreInPlace(a *app, p place, store string, command []string) {
	t := s.t
	t.Helper()
	a.Call(http.MethodPost, "/v1.0/state/"+store, `[{"key":"coupon","value":1}]`).Is(t, http.StatusNoContent, "")
	a.Call(http.MethodPost, "/v1.0/jobs/latecomer", `{"dueTime":"1h"}`).Is(t, http.StatusNoContent, "")
	a.waitStatus(a.run("order", api.WithInstanceID("latecomer")), "RUNNING")
	importWith := func(code int, flags ...string) string {
		return exits(p.transfer(slices.Concat(command, flags)...), code)
	}
	assert.Regexp(t, `would delete 1 value, 1 workflow, .*"coupon"`, importWith(0, "--replace", "--dry-run"))
	a.Stop()
	assert.Contains(t, importWith(1), "nothing was imported")
	assert.Contains(t, importWith(1, "--namespace", "drill", "--force"), "--allow-other-namespace")
	assert.Regexp(t, `delete 1 value, 1 workflow, .*--yes`, importWith(1, "--replace"))
	assert.Contains(t, importWith(0, "--replace", "--yes"), "Imported and verified")

	a = p.start(s)
	a.Call(http.MethodGet, "/v1.0/state/"+store+"/coupon", "").Is(t, http.StatusNoContent, "")
	running := p.dapr("workflow", "list", "--app-id", "shop", "--filter-status", "RUNNING")
	assert.Contains(t, running, "parent")
	assert.NotContains(t, running+p.dapr("scheduler", "list"), "latecomer")
	require.NoError(t, a.client.RaiseEvent(a.ctx(), "child", "go"))
	assert.Equal(t, `COMPLETED "done"`, a.result("parent"))
}

func TestAnAppChangesItsStoreThroughAPipe(t *testing.T) {
	tier.Second(t, "starts the CLI, and waits for a timer")
	t.Parallel()
	shop, m := newMovingShop(t), rig.NewMachine(t)
	source, target := sqlitePlace(m, "old.db"), sqlitePlace(m, "new.db")
	a := source.start(shop)
	expiry := a.fill()
	a.Stop()
	// A user learns of the commands only after the app has run on the empty store.
	a = target.start(shop)
	a.WaitLog("dapr state import")
	a.Stop()

	runFile := fmt.Sprintf("version: 1\napps: [{appID: shop, appDirPath: ., command: [not-installed], resourcesPaths: [%q], configFilePath: signing.yaml}]", source.flags[1])
	replaceFile(t, filepath.Join(m.Home, "dapr.yaml"), runFile)
	shell := func(line string) *rig.Process {
		return rig.Spawn(t, m.Home, "/bin/sh", []string{"-c", line, "sh", target.flags[1]}, []string{"PATH=" + filepath.Dir(rig.Program(t, "dapr"))})
	}
	assert.Contains(t, exits(shell(`! dapr state export -a shop -o shop.state`), 0), `add "--run-file ."`)
	exits(shell(`dapr state export -a shop --run-file . -o - | dapr state import -a shop --run-file . --resources-path "$1" -f -`), 0)
	assert.WithinDuration(t, expiry, shop.finish(target, "statestore").expiry(), time.Minute)
}

func TestARestoreChangesOnlyWhatIsItsOwn(t *testing.T) {
	tier.Second(t, "starts a dozen sidecars")
	t.Parallel()
	shop, m, resources := newMovingShop(t), rig.NewMachine(t), t.TempDir()
	database, file := filepath.Join(m.Home, "shared.db"), filepath.Join(m.Home, "shop.state")
	replaceFile(t, filepath.Join(resources, "all.yaml"), rig.ActorStore("sqlite", "connectionString", database)+`
---
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: events}, spec: {type: pubsub.in-memory}}
---
{apiVersion: dapr.io/v1alpha1, kind: Resiliency, metadata: {name: r}, spec: {policies: {timeouts: {t: 5s}}, targets: {components: {events: {inbound: {timeout: t}}}}}}
`)
	own := place{m, []string{"--resources-path", resources}}
	db, err := sql.Open("sqlite", database+"?_pragma=busy_timeout(30000)")
	require.NoError(t, err)
	defer db.Close()
	has := func(suffix string) bool {
		return db.QueryRowContext(t.Context(), "SELECT 1 FROM state WHERE key LIKE ?", "%||"+suffix).Scan(new(int)) == nil
	}
	a := appOf(m.Start("shop", rig.Given{AppPort: shop.port, Args: own.flags}))
	a.Call(http.MethodPost, "/v1.0/state/store", `[{"key":"stock","value":1}]`).Is(t, http.StatusNoContent, "")
	a.Call(http.MethodPost, "/v1.0/jobs/report", `{"dueTime":"1h"}`).Is(t, http.StatusNoContent, "")
	a.Await("the store remembers the scheduler", func() bool { return has("scheduler-v1-default") })
	a.Stop()
	assert.NotContains(t, exits(own.transfer("export", "-o", file), 0), "Resiliency")

	restore := func(p place, code int, flags ...string) string {
		return exits(p.transfer(append([]string{"import", "-f", file, "--replace", "--yes"}, flags...)...), code)
	}
	elsewhere := place{rig.NewMachine(t), own.flags}
	assert.Contains(t, exits(elsewhere.transfer("export", "-o", file, "--force"), 0), "is kept as")
	require.NoError(t, os.Rename(file+".previous", file))
	for range 2 {
		assert.Regexp(t, `(?s)remembers another scheduler.*and read it back`, restore(elsewhere, 0))
	}
	assert.Contains(t, restore(own, 0), "Imported and verified")

	a = appOf(m.Start("shop", rig.Given{AppPort: shop.port, Args: own.flags, Env: []string{"NAMESPACE=production"}}))
	a.fillCart()
	a.Await("the store knows the namespace", func() bool { return has("namespace-v1-production") })
	a.Stop()
	assert.Contains(t, restore(own, 1), "in the namespace production")
	assert.NotContains(t, restore(own, 0, "--skip-actors"), "verified")
	require.True(t, has("items"))
	restore(own, 0, "--allow-other-namespace")
	require.False(t, has("items"))
}

func TestABackupAfterALostDatabaseKeepsTheFormerOne(t *testing.T) {
	tier.Second(t, "starts ten sidecars")
	t.Parallel()
	m, resources := rig.NewMachine(t), t.TempDir()
	database, file := filepath.Join(m.Home, "shop.db"), filepath.Join(m.Home, "shop.state")
	replaceFile(t, filepath.Join(resources, "store.yaml"), rig.ActorStore("sqlite", "connectionString", database))
	own := place{m, []string{"--resources-path", resources}}
	backUpAfter := func(method, path, body string) string {
		s := m.Start("shop", rig.Given{Args: own.flags})
		s.Call(method, "/v1.0/state/store"+path, body).Is(t, http.StatusNoContent, "")
		s.Stop()
		return exits(own.transfer("export", "-o", file), 0)
	}
	var saves, deletions []string
	for i := range 30 {
		saves = append(saves, fmt.Sprintf(`{"key":"order%d","value":1}`, i))
		deletions = append(deletions, fmt.Sprintf(`{"operation":"delete","request":{"key":"order%d"}}`, i))
	}
	orders := "[" + strings.Join(saves, ",") + "]"
	require.NotContains(t, backUpAfter(http.MethodPost, "", orders), "kept")
	require.NotContains(t, backUpAfter(http.MethodDelete, "/order0", ""), "kept")

	good, err := os.ReadFile(file)
	require.NoError(t, err)
	require.NoError(t, os.Remove(database))
	assert.Contains(t, backUpAfter(http.MethodPost, "", orders), "is from another table of the store store, so it is kept as "+file+".previous")
	kept, err := os.ReadFile(file + ".previous")
	require.NoError(t, err)
	assert.Equal(t, good, kept)

	allButOne := `{"operations":[` + strings.Join(deletions[1:], ",") + "]}"
	assert.Contains(t, backUpAfter(http.MethodPost, "/transaction", allButOne), "more rows of the store store than this one (30 and 1)")
}
