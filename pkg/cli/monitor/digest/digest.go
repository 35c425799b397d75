// Package digest turns the warnings and notices of sidecars into the status lines of "dapr run". It shows each problem
// once, and sums up its repeats.
package digest

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/symptom"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

const (
	// tick is the interval at which summaries and checks become due.
	tick = time.Second
	// startTimeout is how long the line that ends the start waits for the sidecars to ask their apps.
	startTimeout = time.Second
)

// Digest implements runner.Adviser. The zero value is ready for Open.
type Digest struct {
	// RunFile is the path of a run file whose changes are reported, or "".
	RunFile string

	apps    []runner.RunOptions
	report  runner.Reporter
	secrets secrets

	mu       sync.Mutex
	problems problems
	// starting counts the sidecars of each app that have yet to ask it for its actors and subscriptions.
	starting map[string]int
	outages  []string
	// published has the topics whose subscribers have not been looked up.
	published []publication
	// unreached is when a call last failed to reach an app that the run has started.
	unreached time.Time
}

// Open implements runner.Adviser.
func (d *Digest) Open(ctx context.Context, apps []runner.RunOptions, report runner.Reporter) (stop func()) {
	d.apps = apps
	d.report = report
	d.starting = make(map[string]int)
	file := newFileWatch(d.RunFile)
	ctx, cancel := context.WithCancel(ctx)
	var working sync.WaitGroup
	working.Go(func() {
		for backoff.Sleep(ctx, backoff.Aligned(tick)) {
			d.sumUp(time.Now())
			if file.hasChanged() {
				report.Warning(`%s has changed, but is read only at the start: stop "dapr run" and start it again`, d.RunFile)
			}
			d.checkTopics(ctx)
		}
	})
	return func() {
		cancel()
		working.Wait()
		d.sumUp(time.Now().Add(longestPause))
	}
}

// Read implements runner.Adviser.
func (d *Digest) Read(appID, line string, logIsShown bool) runner.LineUse {
	fields := parseWarning(line)
	switch {
	case fields == nil:
		return runner.ShowLine
	case fields["scope"] == symptom.NoticeScope:
		var n symptom.Notice
		if json.Unmarshal([]byte(fields["msg"]), &n) == nil {
			d.take(d.app(appID), n)
		}
		return runner.DropLine
	case logIsShown:
		return runner.ShowLine
	}
	// Each refusal has had its notice. The log's warning comes later, when the app may have been fixed.
	if fields["msg"] != "the API keeps refusing requests" && !d.isForOtherApp(fields["msg"]) {
		d.show(ofLog(appID, fields))
	}
	return runner.HideLine
}

// isForOtherApp reports whether a warning only says that an app without a port shares a subscription or a binding with
// one that can take its events.
func (d *Digest) isForOtherApp(message string) bool {
	return strings.HasSuffix(message, "scopes if it is for another app") && slices.ContainsFunc(d.apps, func(o runner.RunOptions) bool { return o.AppPort > 0 })
}

func (d *Digest) app(id string) *runner.RunOptions {
	if i := slices.IndexFunc(d.apps, func(o runner.RunOptions) bool { return o.AppID == id }); i >= 0 {
		return &d.apps[i]
	}
	return nil
}

func (d *Digest) take(app *runner.RunOptions, n symptom.Notice) {
	switch n.Kind {
	case symptom.NoticeFailure, symptom.NoticeHint:
		if n.IsAttempt && d.hasAbsentApp(app) {
			return
		}
		n.Remedy = cmp.Or(n.Remedy, d.suggestApp(n.Name))
		d.show(ofNotice(app.AppID, n))
	case symptom.NoticeUnreached:
		// The run reports an app of its own that fails to start. Nobody else may notice another app's wrong port.
		if callee := d.app(n.Name); callee == nil || len(callee.Command) == 0 {
			n.Kind = symptom.NoticeHint
			d.show(ofNotice(app.AppID, n))
		} else {
			d.remember(app, n)
		}
	case symptom.NoticeLasting:
		if n.Symptom != nil && d.isNews(app, *n.Symptom) {
			d.show(ofSymptom(app.AppID, *n.Symptom))
		}
	case symptom.NoticeStarted:
		d.checkDefaults(app)
		d.remember(app, n)
	case symptom.NoticeOutage:
		if n.Name == "actors" || n.Name == "workflows" {
			d.explainActorStore(app)
		}
		d.remember(app, n)
	case symptom.NoticeUnusedConfiguration:
		d.checkConfiguration(app, n.Name)
	default:
		d.remember(app, n)
	}
}

// remember takes from a notice what later checks need.
func (d *Digest) remember(app *runner.RunOptions, n symptom.Notice) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch n.Kind {
	case symptom.NoticeStarting:
		d.starting[app.AppID]++
	case symptom.NoticeStarted:
		d.starting[app.AppID]--
	case symptom.NoticeOutage:
		if outage := "the " + n.Name + " of " + app.AppID; !slices.Contains(d.outages, outage) {
			d.outages = append(d.outages, outage)
		}
	case symptom.NoticeUnreached:
		d.unreached = time.Now()
	case symptom.NoticePublished:
		d.published = append(d.published, publication{app: app, topic: n.Name, at: time.Now()})
	default:
	}
}

// Outages implements runner.Adviser.
func (d *Digest) Outages(ctx context.Context) []string {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		d.mu.Lock()
		outages := slices.Clone(d.outages)
		pending := slices.ContainsFunc(d.apps, func(o runner.RunOptions) bool {
			return o.AppPort > 0 && len(o.Command) > 0 && d.starting[o.AppID] > 0
		})
		d.mu.Unlock()
		if !pending || !backoff.Sleep(ctx, 10*time.Millisecond) {
			return outages
		}
	}
}

// Changed implements runner.Adviser.
func (d *Digest) Changed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.outages = nil
	d.problems.showAgain()
}

func (d *Digest) show(p problem) {
	d.mu.Lock()
	isNew := d.problems.add(p, time.Now())
	d.mu.Unlock()
	if !isNew {
		return
	}
	p.text = d.secrets.hide(d.apps, p.text)
	if p.isHint {
		d.report.Info("%s", p.lines())
	} else {
		d.report.Warning("%s", p.lines())
	}
}

func (d *Digest) sumUp(now time.Time) {
	d.mu.Lock()
	summaries := d.problems.due(now)
	d.mu.Unlock()
	for _, text := range summaries {
		d.report.Warning("%s", d.secrets.hide(d.apps, text))
	}
}
