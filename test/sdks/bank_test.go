package sdks

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/eventually"
	"github.com/hyperdapr/dapr/test/helpers/javaapp"
	"github.com/hyperdapr/dapr/test/helpers/rig"
	"github.com/hyperdapr/dapr/test/helpers/tier"
)

var bankSeed = flag.Uint64("seed", 1, "chooses the order of the outages of TestNobodyPaysTwice, the bank's latencies, and the retries that come too early")

// outage makes steps of a pattern fail, and says how a retry must end. A step is its idempotency key without the ID of the
// topmost instance: "/charge/x" is one of its own, and "-a/charge/x" one of a child.
type outage struct {
	workflow string
	// failing are the steps that fail until the retry, and succeeding those that have succeeded in the end.
	failing, succeeding []string
	// status is the last one of the topmost instance. refusal matches the reason why a retry is refused, or is "".
	status, refusal string
}

func outages() (all []outage) {
	// These patterns go on after the failure of any step. rollout, which the guide lacks, does not catch the errors of its children.
	for _, pattern := range []string{
		"deliver /send/x", "quote /price/a /price/b /price/c", "review /notify/x /charge/x", "watch /check/first /check/last", "cart /buy/hat",
		"reindex /index/v1", "deploy /install/x /verify/x", "rollout -a/install/x -a/verify/x -b/install/x -b/verify/x",
	} {
		words := strings.Fields(pattern)
		for _, step := range words[1:] {
			all = append(all, outage{words[0], []string{step}, words[1:], "COMPLETED", ""})
		}
	}
	prices := []string{"/price/a", "/price/b", "/price/c"}
	all = append(all, outage{"quote", prices, prices, "COMPLETED", ""})

	// A saga that has compensated must not go on, with or without a parent.
	steps := func(child, names string) (keys []string) {
		for name := range strings.FieldsSeq(names) {
			keys = append(keys, child+"/"+name+"/x")
		}
		return keys
	}
	const compensated = "release|refund|recall"
	for _, saga := range [][2]string{{"reserve", "release"}, {"charge", "reserve refund release"}, {"ship", "reserve charge recall refund release"}} {
		all = append(all, outage{"order", steps("", saga[0]), steps("", saga[1]), "FAILED", compensated})
		for _, children := range [][2]string{{"-a", "-b"}, {"-b", "-a"}} {
			succeeding := append(steps(children[0], saga[1]), steps(children[1], "reserve charge ship")...)
			all = append(all, outage{"batch", steps(children[0], saga[0]), succeeding, "COMPLETED", compensated + "|parent"})
		}
	}
	// A failed compensation is retried, and the others follow it.
	for name := range strings.SplitSeq(compensated, "|") {
		all = append(all, outage{"order", steps("", "ship "+name), steps("", "reserve charge recall refund release"), "FAILED", ""})
	}
	return all
}

// bank applies each idempotency key, which is the path of a request, once.
type bank struct {
	mu     sync.Mutex
	random *rand.Rand
	// failsAfterEffect has the keys that fail, and says when.
	failsAfterEffect map[string]bool
	// receipts has the keys that have had their effect, and counts their successful responses.
	receipts map[string]int
}

func (b *bank) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := r.URL.Path[1:]
	b.mu.Lock()
	afterEffect, fails := b.failsAfterEffect[key]
	if !fails {
		b.receipts[key]++
	} else if afterEffect {
		b.receipts[key] = 0
	}
	latency := time.Duration(b.random.IntN(50)) * time.Millisecond
	b.mu.Unlock()
	time.Sleep(latency) // It shuffles the results of a fan-out.
	if fails {
		http.Error(w, "no response for "+key, http.StatusServiceUnavailable)
		return
	}
	fmt.Fprint(w, "receipt ", key)
}

func (b *bank) fail(id string, steps []string, afterEffect bool) (repair func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, step := range steps {
		b.failsAfterEffect[id+step] = afterEffect
	}
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		maps.DeleteFunc(b.failsAfterEffect, func(key string, _ bool) bool { return strings.HasPrefix(key, id) })
	}
}

// statement returns the receipts of an instance and its children, by step.
func (b *bank) statement(id string) map[string]int {
	b.mu.Lock()
	defer b.mu.Unlock()
	steps := make(map[string]int)
	for key, count := range b.receipts {
		if step, ok := strings.CutPrefix(key, id); ok {
			steps[step] = count
		}
	}
	return steps
}

const bankConfig = `apiVersion: dapr.io/v1alpha1
kind: Configuration
metadata: {name: config}
spec:
  workflow:
    activityRetries: [%s]
    onFailure: [{name: order, action: fail}, %s]
    keys: [{name: deploy, key: input}]
    workflowConcurrencyLimits: [{name: deploy, perKey: {maxRunning: 1}}]
`

// withEachBankWorker runs a test for each SDK, with an entry of onFailure for all workflows but the saga.
func withEachBankWorker(t *testing.T, onFailure string, test func(*shop, *bank)) {
	t.Helper()
	tier.Second(t, "needs the SDKs of four languages")
	activities := strings.Fields("send price notify reserve release charge refund ship recall check buy index install verify")
	process := func(command ...string) func(*shop, string) {
		return func(s *shop, bankURL string) { s.deploy(append(command, activities...), "BANK="+bankURL) }
	}
	for name, work := range map[string]func(*shop, string){
		"python":          process(python(t, "1.19", "bank.py")...),
		"javascript-3.18": process(javascript(t, "3.18", "bank.mjs")...),
		"javascript-3.19": process(javascript(t, "3.19", "bank.mjs")...),
		"java":            process(javaapp.Compile(t, "java").Command("Bank")...), "go": workInGo, "dotnet": workInDotNet,
	} {
		t.Run(name, func(t *testing.T) {
			retries := ""
			if strings.HasPrefix(name, "javascript") { // The SDK 3.18 has no retry policies.
				retries = "{maxAttempts: 2, interval: 10ms}"
			}
			s := &shop{t: t, app: newWorld(t).newApp("shop", "", rig.Given{Config: fmt.Sprintf(bankConfig, retries, onFailure)})}
			b := &bank{random: rand.New(rand.NewPCG(*bankSeed, 1)), failsAfterEffect: make(map[string]bool), receipts: make(map[string]int)}
			work(s, fmt.Sprintf("http://127.0.0.1:%d/", rig.ServeApp(t, b)))
			s.Await("the worker connects", func() bool {
				return strings.Contains(s.Call(http.MethodGet, "/v1.0/metadata", "").Body, `"connectedWorkers":1`)
			})
			test(s, b)
		})
	}
}

func TestNobodyPaysTwice(t *testing.T) {
	t.Parallel()
	for _, action := range []string{"fail", "stall"} {
		t.Run(action, func(t *testing.T) {
			withEachBankWorker(t, "{action: "+action+"}", func(s *shop, b *bank) {
				all, random := outages(), rand.New(rand.NewPCG(*bankSeed, 2))
				var running errgroup.Group
				running.SetLimit(8)
				for _, n := range random.Perm(2 * len(all)) {
					o, afterEffect, tooEarly := all[n/2], n%2 == 1, random.IntN(2) == 1
					id := fmt.Sprintf("%s%02d", o.workflow, n)
					running.Go(func() error {
						s.t.Run(id, func(t *testing.T) {
							t.Logf("failing: %v, after the effect: %t, with a retry that is too early: %t", o.failing, afterEffect, tooEarly)
							o.check(&shop{t: t, app: s.app}, b, id, afterEffect, tooEarly)
						})
						return nil
					})
				}
				running.Wait()
				checkHolds(s, b)
			})
		})
	}
}

func (o outage) check(s *shop, b *bank, id string, afterEffect, tooEarly bool) {
	t := s.t
	retry := func(id string) rig.Answer {
		return s.Call(http.MethodPost, workflowapi.InstancePath(id, workflowapi.Retry), "{}")
	}
	failed, _, _ := strings.Cut(id+o.failing[0], "/")
	awaitFailure := func() {
		if s.awaitStatus(failed, "FAILED", "STALLED") == "FAILED" {
			s.awaitStatus(id, "FAILED", o.status)
		}
	}
	repair := b.fail(id, o.failing, afterEffect)
	s.startPattern(o.workflow, id)
	awaitFailure()
	before := s.get(id, workflowapi.HistoryPart)
	if tooEarly && o.refusal == "" {
		s.mustRetry(failed, "{}")
		awaitFailure()
	}

	recordedFailures := strings.Count(s.get(id, workflowapi.HistoryPart), `"taskFailed"`)
	repair()
	if o.refusal == "" {
		s.mustRetry(id, "{}")
		// A failure that the history lacked may still have been on its way from the bank.
		for range len(o.failing) - max(1, recordedFailures) {
			if s.awaitStatus(id, o.status, "FAILED", "STALLED") != o.status {
				s.mustRetry(id, "{}")
			}
		}
	} else {
		response := retry(failed)
		assert.Equal(t, http.StatusConflict, response.Status)
		assert.Regexp(t, o.refusal, response.Body)
	}
	s.awaitStatus(id, o.status)
	assert.Equal(t, http.StatusConflict, retry(id).Status, "nothing is left to retry")

	want, got := make(map[string]int), b.statement(id)
	if afterEffect {
		for _, step := range o.failing {
			want[step] = 0
		}
	}
	for _, step := range o.succeeding {
		want[step] = 1
		// A fan-out can fail before it has recorded its other results. Those steps run again, with the same keys.
		if o.workflow == "quote" && !strings.Contains(before, "receipt "+id+step) {
			want[step] = max(1, got[step])
		}
	}
	assert.Equal(t, want, got)
}

// The SDKs pass on no type, and some not even the message, of an error in a fan-out or a child.
func TestExceptFindsTheErrorOfAStep(t *testing.T) {
	t.Parallel()
	withEachBankWorker(t, "{action: stall, except: [HTTPError, Bank, UncheckedIO, dotnet.Exception]}", func(s *shop, b *bank) {
		for workflow, step := range map[string]string{"deliver": "/send/x", "quote": "/price/a", "rollout": "-a/verify/x"} {
			b.fail(workflow, []string{step}, false)
			s.startPattern(workflow, workflow)
			assert.Equal(s.t, "FAILED", s.awaitStatus(workflow, "FAILED", "STALLED"), workflow)
		}
	})
}

// startPattern starts an instance, and sends it the events that it needs.
func (s *shop) startPattern(workflow, id string) {
	post := func(path, data string) {
		response := s.Call(http.MethodPost, "/v1.0/workflows/dapr/"+path, strconv.Quote(data))
		require.Equal(s.t, http.StatusAccepted, response.Status, response.Body)
	}
	start, raiseOrStart := workflow+"/start?instanceID="+id, id+"/raiseEvent/event/orStart/"+workflow
	switch workflow {
	case "cart":
		post(raiseOrStart, "hat")
		post(raiseOrStart, "checkout")
	case "reindex":
		post(raiseOrStart, "v1")
	default:
		post(start, "first")
	}
}

// awaitStatus returns the status that an instance reaches. It approves a review that has notified its approver.
func (s *shop) awaitStatus(id string, statuses ...string) string {
	s.t.Helper()
	var in workflowapi.Instance
	approved := false
	reached := eventually.Holds(time.Minute, func() bool {
		if in.Name == "review" && !approved {
			history := s.get(id, workflowapi.HistoryPart)
			approved = strings.Contains(history, "receipt")
			if approved && !strings.Contains(history, "eventRaised") {
				s.Call(http.MethodPost, "/v1.0/workflows/dapr/"+id+"/raiseEvent/event", `"yes"`)
			}
		}
		return json.Unmarshal([]byte(s.get(id, "")), &in) == nil && slices.Contains(statuses, in.Status)
	})
	if !reached {
		s.t.Fatalf("%s is not %v: %s", id, statuses, s.get(id, workflowapi.ExplainPart))
	}
	return in.Status
}
