//go:build linux

package docs

import (
	"bufio"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/http/cookiejar"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/lockedbuffer"
	"github.com/hyperdapr/dapr/test/helpers/servers"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

// edit replaces a text in a file of the sample. Without an old text, it appends.
type edit struct{ file, old, text string }

const (
	// shopCommands are the shell functions for the traffic of a test.
	shopCommands = `set -e
		order() { dapr publish -i shop -p pubsub -t web-orders -d "$1"; }
		await() { for i in $(seq 120); do dapr workflow list -a shop | grep -q "$1" && return; sleep 0.5; done; return 1; }
	`
	oneOrder      = `order '{"id": "a1", "item": "hat"}'`
	approvedOrder = `order '{"id": "big", "item": "hat", "count": 50}'; await 'big.*needs the event'; order '{"id": "big", "approved": true}'`

	shopSubscription = "shop/resources/subscription.yaml"
)

// checkoutMistakes get a copy each. entry is a regular expression for the title and the text of the entry that
// names the mistake, and next is its command. shows must be in the output of that command.
var checkoutMistakes = []struct {
	name               string
	edits              []edit
	traffic            string
	entry, next, shows string
}{
	{
		name: "a misspelled actor type",
		edits: []edit{{shopSubscription, "", `---
apiVersion: dapr.io/v2alpha1
kind: Subscription
metadata: {name: ledger}
spec:
  pubsubname: pubsub
  topic: ledger
  routes: {rules: [{invokeActor: {type: Balanse, method: post, id: event.data.customer}}]}
scopes: [shop]
`}},
		traffic: `dapr publish -i shop -p pubsub -t ledger -d '{"customer": "ann"}'`,
		entry:   `Events from ledger to shop are failing.*Balanse`, next: `dapr logs --app-id shop`, shows: "Balanse",
	},
	{
		name:    "an event under the wrong name",
		edits:   []edit{{shopSubscription, "name: approval", "name: approved"}},
		traffic: approvedOrder,
		entry:   `The event approved is unconsumed in 1 workflow of shop.*the instance big`, next: `dapr workflow explain big --app-id shop`, shows: "Unconsumed:    the event approved",
	},
	{
		name:    "a timeout for an activity that does not exist",
		edits:   []edit{{"shop/config.yaml", "", "    activityTimeouts: [{name: chrage, timeout: 5s}]\n"}},
		traffic: oneOrder,
		entry:   `chrage of spec.workflow.activityTimeouts has no effect.*did you mean charge\?`, next: `dapr logs --app-id shop`, shows: "did you mean charge?",
	},
	{
		name: "a rule that matches no event",
		edits: []edit{
			{shopSubscription, "  deadLetterTopic: failed-orders\n", ""},
			{shopSubscription, "- startWorkflow:", "- match: has(event.data.items)\n      startWorkflow:"},
		},
		traffic: oneOrder,
		entry:   `shop has dropped 1 event from web-orders.*no_route`, next: `dapr logs --app-id shop`, shows: "event dropped",
	},
	{
		name:    "a misspelled app ID in an activity",
		edits:   []edit{{"shop/order.mjs", "invoke/payment/", "invoke/payments/"}},
		traffic: oneOrder,
		entry:   `The activity charge of shop is failing.*payments`, next: `dapr logs --app-id shop`, shows: "payments",
	},
	{
		name:    "a misspelled scope",
		edits:   []edit{{shopSubscription, "scopes: [shop]", "scopes: [shops]"}},
		traffic: oneOrder,
		entry:   `scoped to shops, which does not run.*subscription.yaml:12.*did you mean shop\?`, next: `dapr list`, shows: "shop",
	},
	{
		name:    "a misspelled broker for lifecycle events",
		edits:   []edit{{"shop/config.yaml", "pubsubname: pubsub", "pubsubname: pub-sub"}},
		traffic: oneOrder,
		entry:   `Delayed events from shop to orders are overdue.*pub-sub is not found`, next: `dapr topics delayed orders --app-id shop --pubsub pub-sub`, shows: "pub-sub is not found",
	},
	{
		name:    "no store for actors",
		edits:   []edit{{"shop/resources/components.yaml", `, {name: actorStateStore, value: "true"}`, ""}},
		traffic: oneOrder,
		entry:   `Events from web-orders to shop are failing.*add the metadata actorStateStore`, next: `dapr logs --app-id shop`, shows: "actorStateStore",
	},
	{
		name:    "an activity that is not registered",
		edits:   []edit{{"shop/app.mjs", "release, charge]", "release]"}},
		traffic: oneOrder,
		entry:   `The activity charge of shop is failing.*not registered`, next: `dapr logs --app-id shop`, shows: "not registered",
	},
	{
		name: "a number that arrives as text",
		edits: []edit{
			{shopSubscription, "  deadLetterTopic: failed-orders\n", ""},
			{shopSubscription, "    - startWorkflow:", "    - {match: event.data.price > 1000, startWorkflow: {name: order, id: \"'review-' + event.data.id\", input: event}}\n    - startWorkflow:"},
		},
		traffic: `order '{"id": "a1", "item": "hat", "price": "5000"}'`,
		entry:   `Events from web-orders to shop are failing.*event.data.price > 1000`, next: `dapr logs --app-id shop`, shows: "event.data.price",
	},
}

func TestMistakesInCheckoutNeedAttention(t *testing.T) {
	tier.Second(t, "waits until failures have lasted")
	t.Parallel()
	// The copies mostly wait, so they run together whatever -parallel says. They only start one after the other.
	var copies sync.WaitGroup
	var starting sync.Mutex
	for _, m := range checkoutMistakes {
		copies.Go(func() {
			t.Run(m.name, func(t *testing.T) {
				c := startCheckout(t, &starting, m.edits, func(*checkout) {})
				c.sh(m.traffic)
				next := c.awaitEntries(m.entry).Fix
				require.Equal(t, m.next, next)
				eventually.True(t, func() bool { return strings.Contains(c.sh(next), m.shows) }, "%s shows %q", next, m.shows)
				assert.Regexp(t, m.entry, c.mcp())
				assert.Regexp(t, m.entry, c.overview())
			})
		})
	}
	t.Run("the unchanged sample", func(t *testing.T) {
		c := startCheckout(t, &starting, nil, func(c *checkout) { require.Empty(t, c.doctor(), "while it starts") })
		c.sh(approvedOrder + `
			order '{"id": "waits", "item": "hat", "count": 50}'
			order '{"id": "early", "item": "hat", "count": 50}'; order '{"id": "early", "approved": true}'
			for i in $(seq 10); do order '{"id": "o'$i'", "item": "scarf"}'; done
			! dapr invoke -a payment -m receipts/unknown -v GET`)
		for end := time.Now().Add(45 * time.Second); time.Now().Before(end); time.Sleep(listEvery) {
			require.Empty(t, c.doctor())
		}
		assert.Contains(t, c.sh("dapr workflow list -a shop | grep -c COMPLETED"), "12")
		assert.Contains(t, c.mcp(), "Found 0 problems among 3 apps")
		assert.Contains(t, c.overview(), "Nothing needs attention")
	})
	copies.Wait()
}

func TestEachKindOfWorkNeedsAttentionWhenItFails(t *testing.T) {
	tier.Second(t, "waits until failures have lasted")
	t.Parallel()
	c := startCheckout(t, new(sync.Mutex), []edit{
		// The app has no handler for actors, jobs and bindings.
		{"payment/app.py", `if self.path == "/dapr/subscribe":`, `if self.path in ("/dapr/config", "/healthz"):
            self.answer(200, {"entities": ["Ledger"]})
        elif self.path == "/dapr/subscribe":`},
		{"shop/config.yaml", "", "    workflowConcurrencyLimits: [{name: Order, maxConcurrent: 1}]\n"},
		{shopSubscription, "", `---
{apiVersion: dapr.io/v1alpha1, kind: Resiliency, metadata: {name: r}, spec: {policies: {timeouts: {short: 5s}}, targets: {actors: {Legder: {timeout: short}}}}}
---
{apiVersion: dapr.io/v2alpha1, kind: Subscription, metadata: {name: s}, scopes: [shop], spec: {pubsubname: bus, topic: t, routes: {rules: [{startWorkflow: {name: orders}}]}}}
---
{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: mail}, spec: {type: bindings.http, version: v1, metadata: [{name: url, value: "http://127.0.0.1:` + servers.FreePort(t) + `"}]}}
`},
	}, func(*checkout) {})
	c.write(t, "~/.dapr/components/tick.yaml", `{apiVersion: dapr.io/v1alpha1, kind: Component, metadata: {name: tick}, scopes: [payment],
  spec: {type: bindings.cron, version: v1, metadata: [{name: schedule, value: "@every 3s"}, {name: direction, value: input}]}}`)
	c.sh(oneOrder + `
		post() { curl -s "127.0.0.1:$(dapr list -o json | jq ".[] | select(.appId == \"$1\").httpPort")/v1.0/$2" -H 'Content-Type: application/json' -d "$3"; }
		post payment jobs/report '{"schedule": "@every 3s"}'
		post payment actors/Ledger/ann/reminders/close '{"period": "3s"}'
		post shop jobs/nightly '{"dueTime": "1h", "data": {"dapr.io/startWorkflow": {"name": "ordre"}}}'
		for i in 1 2 3; do
			post shop actors/Ledger/ann/method/post 1
			post shop state/statestor '[{"key": "k", "value": 1}]'
			post shop bindings/mail '{"operation": "get"}'
		done`)
	c.awaitEntries(
		`Jobs of payment are failing.*the job report`, `payment has dropped \d+ events? from tick`,
		`Reminders or timers of the actor type Ledger are failing in payment.*close of the actor ann`, `Calls from shop to the actor type Ledger are failing.*the method post`,
		`Calls from shop to statestor are failing.*did you mean statestore`, `Calls from shop to mail are failing.*refused`,
		`Order of spec.workflow.workflowConcurrencyLimits has no effect`, `the job nightly has no effect.*did you mean order`,
		`Legder of the Resiliency r has no effect.*did you mean Ledger`, `the target orders of the subscription to t has no effect`,
		`the subscription to t through bus has no effect.*no pub/sub component bus`,
	)
	c.sh(`dapr stop payment; dapr publish -i shop -p pubsub -t orders -d '{}'`)
	c.awaitEntries(`payment: stopped`, `The backlog of payment in orders has stopped moving.*no sidecar of payment reads`)
}

// awaitEntries waits up to a minute until the list has an entry for each regular expression, and returns that of the last.
func (c *checkout) awaitEntries(wanted ...string) (last entry) {
	c.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(listEvery) {
		late, found := time.Now().After(deadline), c.doctor()
		missing := slices.DeleteFunc(slices.Clone(wanted), func(pattern string) bool {
			return slices.ContainsFunc(found, func(e entry) bool {
				last = e
				return regexp.MustCompile(pattern).MatchString(e.Found + " " + e.Why)
			})
		})
		require.False(c.t, late, "after a minute, the list lacks %q, and has: %v", missing, found)
		if len(missing) == 0 {
			c.t.Log(found)
			return last
		}
	}
}

// listEvery is the pause between two runs of "dapr doctor".
const listEvery = 4 * time.Second

// checkout is a running copy of the sample.
type checkout struct {
	*page
	t *testing.T
}

// startCheckout returns when the shop's worker is connected. Until then it holds starting, and calls meanwhile repeatedly.
func startCheckout(t *testing.T, starting *sync.Mutex, edits []edit, meanwhile func(*checkout)) *checkout {
	t.Helper()
	starting.Lock()
	defer starting.Unlock()
	// A page with "dapr init" would get the real programs, which each of the many runs of "dapr doctor" hashes for seconds.
	c := &checkout{newPageFor(t, nil), t}
	c.dir = filepath.Join(c.home, "dapr", "samples", "checkout")
	c.addSDKs(t)
	for _, e := range edits {
		path := filepath.Join(c.dir, e.file)
		old, err := os.ReadFile(path)
		require.NoError(t, err)
		require.Contains(t, string(old), e.old, e.file)
		text := string(old) + e.text
		if e.old != "" {
			text = strings.Replace(string(old), e.old, e.text, 1)
		}
		require.NoError(t, os.WriteFile(path, []byte(text), 0o644))
	}
	c.sh("dapr init; sed -i 's/localhost:9411/localhost:" + servers.FreePort(t) + "/' ~/.dapr/config.yaml shop/config.yaml")
	out := c.background("dapr run -f .")
	eventually.Within(t, 2*time.Minute, func() bool {
		meanwhile(c)
		return strings.Contains(out.String(), "Connected to sidecar")
	}, "the sample starts: %s", out)
	return c
}

func (c *checkout) command(script string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", script)
	cmd.Dir, cmd.Env = c.dir, c.env
	return cmd
}

func (c *checkout) sh(script string) string {
	c.t.Helper()
	out, err := c.command(shopCommands + script).CombinedOutput()
	require.NoError(c.t, err, "%s\n%s", script, out)
	return string(out)
}

// background runs a command until the end of the test, and returns its output.
func (c *checkout) background(line string) *lockedbuffer.Buffer {
	c.t.Helper()
	cmd, out := c.command("exec "+line), new(lockedbuffer.Buffer)
	cmd.Stdout, cmd.Stderr = out, out
	require.NoError(c.t, cmd.Start())
	c.t.Cleanup(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		cmd.Wait()
	})
	return out
}

// entry is a finding of "dapr doctor".
type entry struct{ Check, Level, Found, Why, Fix string }

// doctor returns the entries of the list.
func (c *checkout) doctor() []entry {
	c.t.Helper()
	out, _ := c.command("dapr doctor --no-wait -o json").Output() // another check may have found the mistake too
	var report struct{ Findings []entry }
	require.NoError(c.t, json.Unmarshal(out, &report), "%s", out)
	return slices.DeleteFunc(report.Findings, func(e entry) bool {
		isProblem := e.Level == "warning" || e.Level == "error"
		return e.Check != "attention" || !isProblem
	})
}

// mcp returns the response of the tool "attention".
func (c *checkout) mcp() string {
	c.t.Helper()
	cmd := c.command("exec dapr mcp")
	in, err := cmd.StdinPipe()
	require.NoError(c.t, err)
	out, err := cmd.StdoutPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, cmd.Start())
	defer cmd.Wait()
	defer in.Close()
	responses := json.NewDecoder(bufio.NewReader(out))
	var response struct {
		Result struct{ Content []struct{ Text string } }
	}
	fmt.Fprintln(in, `{"jsonrpc":"2.0","id":1,"method":"initialize","params":{"protocolVersion":"2025-06-18","capabilities":{},"clientInfo":{"name":"test","version":"1"}}}`)
	require.NoError(c.t, responses.Decode(&response))
	fmt.Fprintln(in, `{"jsonrpc":"2.0","method":"notifications/initialized"}`)
	fmt.Fprintln(in, `{"jsonrpc":"2.0","id":2,"method":"tools/call","params":{"name":"attention","arguments":{}}}`)
	require.NoError(c.t, responses.Decode(&response))
	require.Len(c.t, response.Result.Content, 1)
	return response.Result.Content[0].Text
}

// overview returns the dashboard's list, once that has read everything.
func (c *checkout) overview() (list string) {
	c.t.Helper()
	out, url := c.background("dapr dashboard -p "+servers.FreePort(c.t)), regexp.MustCompile(`(http://\S+)\s`)
	eventually.True(c.t, func() bool { return url.MatchString(out.String()) }, "the dashboard starts: %s", out)
	jar, err := cookiejar.New(nil)
	require.NoError(c.t, err)
	eventually.True(c.t, func() bool {
		time.Sleep(time.Second)
		res, err := (&http.Client{Jar: jar}).Get(url.FindStringSubmatch(out.String())[1] + "&_wait=1")
		require.NoError(c.t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		require.NoError(c.t, err)
		list = html.UnescapeString(regexp.MustCompile(`(?s)<section class="card attention">.*?</section>`).FindString(string(body)))
		return list != "" && !strings.Contains(list, "Still checking")
	}, "the overview has checked everything")
	return list
}
