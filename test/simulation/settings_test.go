package simulation

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// feature is a part of the workload. A history has only a few, so that each gets a large share of it ("swarm testing").
type feature string

const (
	timers          feature = "timers"
	longTimers      feature = "timers of an hour"
	fanOuts         feature = "fan-outs"
	activities      feature = "activities"
	retries         feature = "retries"
	timeouts        feature = "timeouts"
	raisedEvents    feature = "raised events"
	children        feature = "children"
	unawaited       feature = "unawaited children"
	continueAsNew   feature = "continue-as-new"
	otherApps       feature = "other apps"
	limits          feature = "concurrency limits"
	startTimes      feature = "start times"
	termination     feature = "termination"
	suspension      feature = "suspension"
	failedReruns    feature = "reruns from a failure"
	purges          feature = "purges"
	retention       feature = "retention"
	lifecycle       feature = "lifecycle events"
	lists           feature = "paged lists"
	jobs            feature = "jobs"
	reminders       feature = "reminders"
	scheduledFlows  feature = "scheduled workflows"
	events          feature = "events"
	delayedEvents   feature = "delayed events"
	targets         feature = "subscription targets"
	unrecordedWaits feature = "a worker that records no waits"
	dotnetWorker    feature = "a worker of the .NET SDK"
	actorState      feature = "actor state"
	actorCalls      feature = "actors that call actors"
	invocation      feature = "service invocation"
	keys            feature = "keys"
	rates           feature = "rates and limits for each key"
	queues          feature = "queues of a rate"
	limitedTopics   feature = "limits of subscriptions"
	raiseOrStart    feature = "events that start their instance"
	encryption      feature = "encryption"
	maxRunning      feature = "maxRunning"
	orderingKeys    feature = "ordering keys"
	failedSteps     feature = "failed steps"
	repeatedStarts  feature = "repeated starts"
)

var allFeatures = []feature{
	timers, longTimers, fanOuts, activities, retries, timeouts, raisedEvents, children, unawaited, continueAsNew, otherApps, limits, startTimes, failedReruns,
	termination, suspension, purges, retention, lifecycle, lists, jobs, reminders, scheduledFlows, events, delayedEvents, targets,
	unrecordedWaits, actorState, actorCalls, invocation, keys, rates, queues, limitedTopics, raiseOrStart, encryption, dotnetWorker,
	maxRunning, orderingKeys, failedSteps, repeatedStarts,
}

// activityTimeout applies with the feature timeouts.
const activityTimeout = 10 * time.Second

// settings are what a seed chooses for a whole history.
type settings struct {
	features map[feature]bool
	indexed  bool
	// latency is the longest time that a request to the store or the broker travels without a fault.
	latency time.Duration
	// connections is the size of each sidecar's pool for the store in a history with a burst, and otherwise 0.
	connections int
	// declaresPool says that the driver tells the sidecar that size.
	declaresPool bool
	// eventRetries is how often a policy retries a failed event, or 0 for no policy.
	eventRetries int
	// lostAcks is the percentage of events that the broker delivers again although they were acknowledged.
	lostAcks int
	// streams is the number of each sidecar's streams from the scheduler.
	streams int
	// turnTime is how long a worker takes for a turn.
	turnTime time.Duration
	limits   map[runKind]limit
	// meters are the limits of the activity "metered".
	meters []meter
	// queueStory is the only story that calls the activity "paced", or nil.
	queueStory func(*story)
	// running is the maxRunning of the workflow "limited", which a story replaces with reloadedRunning if that differs.
	running, reloadedRunning runningLimit
	// retention is by the fields of stateRetentionPolicy.
	retention map[string]time.Duration
	// workflow is that section of the Configuration.
	workflow map[string]any
	// The quotas of the scheduler are in bytes, or 0.
	namespaceQuota, totalQuota int64
}

// limit is a concurrency limit of each sidecar, or of all replicas together.
type limit struct {
	most     int
	isGlobal bool
	// byName says that it applies only to the activity "work", or to the workflow "run".
	byName bool
}

func drawSettings(d *dice) settings {
	s := settings{
		features: map[feature]bool{}, workflow: map[string]any{},
		indexed: d.chance(65), lostAcks: pick(d, 0, 70), streams: pick(d, 1, 1, 1, 3), latency: pick(d, time.Millisecond, 10*time.Millisecond, 100*time.Millisecond),
	}
	share := pick(d, 20, 35, 50)
	for _, f := range allFeatures {
		s.features[f] = d.chance(share) || forcedFeatures.MatchString(string(f))
	}
	s.features[unrecordedWaits] = s.has(unrecordedWaits) && !s.has(dotnetWorker)
	if s.has(termination) && d.chance(50) { // it has little to reach without descendants
		s.features[children], s.features[unawaited], s.features[longTimers] = true, true, true
	}
	if s.has(targets) && d.chance(50) { // a subscription that raises events needs both
		s.features[raisedEvents] = true
	}
	if s.has(suspension) && d.chance(40) { // it holds back the activities that wait
		s.features[limits] = true
	}
	s.turnTime = pick(d, 0, 0, 20*time.Millisecond, 400*time.Millisecond) // the last one sends events through the inbox
	if s.has(limits) {
		s.turnTime = max(s.turnTime, 100*time.Millisecond)
		s.limits = map[runKind]limit{activityRun: s.drawLimit(d, "Activity", "work"), turnRun: s.drawLimit(d, "Workflow", "run")}
		s.workflow["activityDispatchMode"] = pick(d, "pull", "pull", "hashed")
	}
	s.features[keys] = s.has(keys) || s.has(rates) || s.has(maxRunning) && d.chance(60)
	if s.has(keys) {
		s.workflow["keys"] = []any{
			map[string]string{"name": "run", "key": "input.tenant"}, map[string]string{"name": limitedWorkflow, "key": "input.tenant"},
			map[string]string{"name": fragileWorkflow, "key": "input.tenant"}, map[string]string{"name": releasedWorkflow, "key": "input.tenant"},
		}
	}
	if s.has(failedSteps) {
		s.addFailedSteps()
	}
	if s.has(maxRunning) {
		s.drawRunning(d)
	}
	if s.has(rates) {
		others, _ := s.workflow["activityConcurrencyLimits"].([]any)
		s.workflow["activityConcurrencyLimits"] = append(others, s.drawMeters(d))
	}
	if s.has(queues) {
		s.drawQueues(d)
	}
	if s.has(timeouts) {
		s.workflow["activityTimeout"] = activityTimeout.String()
		if d.chance(30) { // a timeout by name takes precedence
			s.workflow["activityTimeout"] = "1s"
			s.workflow["activityTimeouts"] = []any{
				map[string]string{"name": "work", "timeout": activityTimeout.String()}, map[string]string{"name": metered, "timeout": activityTimeout.String()},
				map[string]string{"name": paced, "timeout": activityTimeout.String()},
			}
		}
	}
	if s.has(retention) {
		s.retention = map[string]time.Duration{}
		policy := map[string]string{}
		for _, field := range []string{"anyTerminal", pick(d, "anyTerminal", "completed", "failed", "terminated")} {
			s.retention[field] = pick(d, time.Second, 20*time.Second, 5*time.Minute)
			policy[field] = s.retention[field].String()
		}
		s.workflow["stateRetentionPolicy"] = policy
	}
	switch d.number(1, 10) {
	case 1:
		s.namespaceQuota = pick[int64](d, 4<<10, 8<<10)
	case 2:
		s.totalQuota = 128 << 10 // the least that docs/reference/control-plane.md allows
		s.namespaceQuota = pick[int64](d, 0, 8<<10)
	}
	if s.namespaceQuota > 0 && d.chance(30) { // they wait in the scheduler while the broker is down
		s.features[lifecycle] = true
	}
	return s
}

// drawLimit adds one of the three kinds of limits to the Configuration.
func (s settings) drawLimit(d *dice, kind, name string) limit {
	l := limit{most: d.number(1, 2), isGlobal: d.chance(65)}
	switch {
	case !l.isGlobal:
		s.workflow["maxConcurrent"+kind+"Invocations"] = l.most
	case d.chance(50):
		s.workflow["globalMaxConcurrent"+kind+"Invocations"] = l.most
	default:
		l.byName = true
		s.workflow[strings.ToLower(kind)+"ConcurrencyLimits"] = []any{map[string]any{"name": name, "maxConcurrent": l.most}}
	}
	return l
}

// retentionOf returns how long an instance that has ended with a status is kept, or false for ever.
func (s settings) retentionOf(status string) (time.Duration, bool) {
	keep := cmp.Or(s.retention[strings.ToLower(status)], s.retention["anyTerminal"])
	return keep, keep > 0
}

func (s settings) has(f feature) bool { return s.features[f] }

func (s settings) hasQuota() bool { return s.quota() > 0 }

// quota returns the one that a namespace meets first, or 0.
func (s settings) quota() int64 { return cmp.Or(s.namespaceQuota, s.totalQuota) }

// fairShare is the room of which a namespace is sure, whatever the others store.
func (s settings) fairShare() int64 { return cmp.Or(s.namespaceQuota/2, s.totalQuota/20) }

func (s settings) String() string {
	chosen := slices.DeleteFunc(slices.Clone(allFeatures), func(f feature) bool { return !s.has(f) })
	return fmt.Sprintf("%q, index %t, lost acknowledgements %d %%, latency %s, turns %s, workflow %v, quota of a namespace %d, of all %d",
		chosen, s.indexed, s.lostAcks, s.latency, s.turnTime, s.workflow, s.namespaceQuota, s.totalQuota)
}

func toJSON(value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return string(text)
}
