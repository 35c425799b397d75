package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

// The goals for workflows. Those for a step are multiples of a save to Redis: of its CPU time, and with one
// connection of its median time.
const (
	stepGoal          = 4
	loneStepGoal      = 6
	encryptedStepGoal = 1.1 // of a step without encryption
	waitingMemoryGoal = memory(50_000_000)
	firstPageGoal     = time.Second
)

const stepTitle, historyTitle, waitingTitle = "workflow step", "workflow history", "waiting workflows"

// The databases of a workflowHost.
const redisStore, sqliteStore, postgresStore = "Redis", "SQLite", "PostgreSQL"

// encryptedStore is Redis with encryptActorState.
const encryptedStore = "encrypted"

// shortChain and longChain are numbers of activities in a row.
const shortChain, longChain = 10, 1000

// workflowHost is a sidecar with a worker, a local service and a store of its own.
type workflowHost struct {
	appID    string
	sidecar  *process
	services services
	worker   *process
	redis    *process // nil with another database
	file     string   // of SQLite
	postgres string   // the URL
	hub      protos.TaskHubSidecarServiceClient
	started  atomic.Int64
	// addSidecar starts another replica, without a worker.
	addSidecar func() (*process, error)
}

// measureWorkflows adds the rows about workflows to the report. Their baseline is among the other groups.
func (b *bench) measureWorkflows(ctx context.Context, r *report, others []group) error {
	groups, err := b.stepGroups(ctx, others)
	if err != nil {
		return err
	}
	for _, g := range groups {
		rows, err := b.measureGroup(ctx, g)
		if err != nil {
			return err
		}
		r.rows = append(r.rows, rows...)
	}
	for _, part := range []struct {
		title   string
		measure func(context.Context, *report, *workflowHost) error
	}{{historyTitle, b.measureHistory}, {waitingTitle, b.measureWaiting}} {
		if !b.only.MatchString(part.title) {
			continue
		}
		h, err := b.workflowHost(ctx, part.title, redisStore)
		if err != nil {
			return err
		}
		if err := part.measure(ctx, r, h); err != nil {
			return h.sidecar.failed(part.title, err)
		}
	}
	if err := b.measureStarts(ctx, r); err != nil {
		return err
	}
	if err := b.measureQueued(ctx, r); err != nil {
		return err
	}
	if err := b.measureFailed(ctx, r); err != nil {
		return err
	}
	if err := b.measureMaxRunning(ctx, r); err != nil {
		return err
	}
	if err := b.measureSharing(ctx, r); err != nil {
		return err
	}
	if err := b.measureRetained(ctx, r); err != nil {
		return err
	}
	if err := b.measurePages(ctx, r); err != nil {
		return err
	}
	return b.measureFinished(ctx, r)
}

// stepGroups returns the group for a step, if it is to be measured.
func (b *bench) stepGroups(ctx context.Context, others []group) ([]group, error) {
	if !b.only.MatchString(stepTitle) {
		return nil, nil
	}
	h, err := b.workflowHost(ctx, stepTitle, redisStore)
	if err != nil {
		return nil, err
	}
	local, err := b.workflowHost(ctx, stepTitle, sqliteStore)
	if err != nil {
		return nil, err
	}
	save := borrow(others, "save state", redisTitle, "a save to Redis")
	subjects := []subject{save, {
		title: redisTitle, connect: h.chain(shortChain), steps: shortChain, measured: h.services.and(h.sidecar),
		baseline: save.title, goal: stepGoal, loneGoal: loneStepGoal, loneTime: true,
	}, {
		title: sqliteTitle, connect: local.chain(shortChain), steps: shortChain, measured: local.services.and(local.sidecar),
		baseline: redisTitle, rateGoal: sqliteGoal,
	}}
	if b.isDapr() { // it has no encryptActorState
		return []group{{stepTitle, subjects}}, nil
	}
	encrypted, err := b.workflowHost(ctx, stepTitle, encryptedStore)
	if err != nil {
		return nil, err
	}
	return []group{{stepTitle, append(subjects, subject{
		title: redisTitle + ", encrypted", connect: encrypted.chain(shortChain), steps: shortChain, measured: encrypted.services.and(encrypted.sidecar),
		baseline: redisTitle, goal: encryptedStepGoal, loneGoal: encryptedStepGoal,
	})}}, nil
}

func (b *bench) workflowHost(ctx context.Context, title, database string, flags ...string) (h *workflowHost, err error) {
	appID := strings.ToLower("bench-" + strings.ReplaceAll(title, " ", "-") + "-" + database)
	h = &workflowHost{appID: appID}
	var metadata map[string]string
	switch database {
	case sqliteStore:
		h.file = filepath.Join(b.home, appID+".db")
		metadata = defaultStore(h.file + unsynced)
	case postgresStore:
		if h.postgres, err = b.startPostgres(ctx, new(contender)); err != nil {
			return nil, err
		}
		metadata = map[string]string{"connectionString": h.postgres}
	default:
		if h.redis, err = b.keep(startRedis(ctx, b.home)); err != nil {
			return nil, err
		}
		metadata = map[string]string{"redisHost": h.redis.addr}
	}
	metadata["actorStateStore"] = "true"
	var store string
	if database == encryptedStore {
		store, err = b.encryptedStore("state.redis", "redisHost", h.redis.addr, "5e", "")
	} else {
		store, err = b.component("statestore", "state."+strings.ToLower(database), metadata)
	}
	if err != nil {
		return nil, err
	}
	return h, b.startHost(ctx, h, append(flags, "--resources-path", store)...)
}

// startHost starts the local service, the sidecar and the worker of h.appID, and runs one workflow.
func (b *bench) startHost(ctx context.Context, h *workflowHost, flags ...string) (err error) {
	if h.services, err = b.startServices(ctx, h.appID); err != nil {
		return err
	}
	h.addSidecar = func() (*process, error) {
		return b.sidecarWith(ctx, h.services, h.appID, flags...)
	}
	if h.sidecar, err = h.addSidecar(); err != nil {
		return err
	}
	if h.worker, err = b.keep(startRole(ctx, "worker", "-target", h.sidecar.grpc)); err != nil {
		return err
	}
	conn, err := flows.Dial(h.sidecar.grpc)
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	h.hub = protos.NewTaskHubSidecarServiceClient(conn)
	if err := h.sidecar.wait(ctx, func(ctx context.Context) bool {
		_, err := send(ctx, h.chain(1), 1, 0)
		return err == nil
	}); err != nil {
		return h.sidecar.failed("wait for the first workflow", err)
	}
	return nil
}

// start returns after the first turn of a new instance.
func (h *workflowHost) start(ctx context.Context, plan flows.Plan) (id string, err error) {
	input, err := json.Marshal(plan)
	if err != nil {
		return "", err
	}
	id = instanceID(h.started.Add(1))
	_, err = h.hub.StartInstance(ctx, &protos.CreateInstanceRequest{InstanceId: id, Name: flows.Name, Input: wrapperspb.String(string(input))})
	return id, err
}

// chain starts a workflow of activities in a row, and waits for its end.
func (h *workflowHost) chain(steps int) connector {
	return h.follow(flows.Plan{{Chain: steps}})
}

// follow starts a workflow with the plan, and waits for its end.
func (h *workflowHost) follow(plan flows.Plan) connector {
	return func(ctx context.Context, _ int) (func() error, error) {
		return func() error {
			id, err := h.start(ctx, plan)
			if err != nil {
				return err
			}
			res, err := h.hub.WaitForInstanceCompletion(ctx, &protos.GetInstanceRequest{InstanceId: id})
			if s := res.GetWorkflowState(); err == nil && s.GetWorkflowStatus() != protos.OrchestrationStatus_ORCHESTRATION_STATUS_COMPLETED {
				return fmt.Errorf("the workflow has ended as %v", s)
			}
			return err
		}, nil
	}
}

// measureHistory compares the same number of steps in short workflows and in a long one.
func (b *bench) measureHistory(ctx context.Context, r *report, h *workflowHost) error {
	client := redis.NewClient(&redis.Options{Addr: h.redis.addr})
	defer client.Close()
	for _, steps := range []int{shortChain, longChain} {
		fmt.Fprintf(b.progress, "%s: %d steps\n", historyTitle, steps)
		call, err := h.chain(steps)(ctx, 0)
		if err != nil {
			return err
		}
		before, err := h.spent(ctx, client)
		if err != nil {
			return err
		}
		for range longChain / steps {
			if err := call(); err != nil {
				return err
			}
		}
		after, err := h.spent(ctx, client)
		if err != nil {
			return err
		}
		r.workflows = append(r.workflows, []string{fmt.Sprintf("a step in a workflow of %d", steps), fmt.Sprintf("Redis: %d bytes, %s of CPU; sidecar: %s of CPU",
			(after.bytes-before.bytes)/longChain, micros((after.redis-before.redis)/longChain), micros((after.sidecar-before.sidecar)/longChain)), ""})
	}
	return nil
}

// spending is the CPU times of two processes, and the bytes between them.
type spending struct {
	sidecar, redis time.Duration
	bytes          int
}

func (h *workflowHost) spent(ctx context.Context, client *redis.Client) (s spending, err error) {
	info, err := client.InfoMap(ctx, "stats").Result()
	if err != nil {
		return s, err
	}
	for _, name := range []string{"total_net_input_bytes", "total_net_output_bytes"} {
		n, err := strconv.Atoi(strings.TrimSpace(info["Stats"][name]))
		if err != nil {
			return s, fmt.Errorf("%s of Redis: %w", name, err)
		}
		s.bytes += n
	}
	if s.redis, err = cpuTime(h.redis.pid()); err != nil {
		return s, err
	}
	s.sidecar, err = cpuTime(h.sidecar.pid())
	return s, err
}

// measureWaiting starts instances that wait for an event with a time limit, and then lists them.
func (b *bench) measureWaiting(ctx context.Context, r *report, h *workflowHost) error {
	fmt.Fprintf(b.progress, "%s: %d instances\n", waitingTitle, b.waiting)
	before, err := memoryOf(h.sidecar.pid())
	if err != nil {
		return err
	}
	if err := h.startMany(ctx, b.waiting, flows.Plan{{Event: "approval"}}); err != nil {
		return err
	}
	time.Sleep(2 * time.Second) // as for the idle memory
	after, err := memoryOf(h.sidecar.pid())
	if err != nil {
		return err
	}
	add := func(what, figure, goal string) {
		r.workflows = append(r.workflows, []string{fmt.Sprintf("%d waiting workflows: %s", b.waiting, what), figure, goal})
	}
	add("private memory", fmt.Sprintf("%+.1f MB", float64(after-before)/1e6), fmt.Sprintf("≤ %d MB: %s", waitingMemoryGoal/1e6, met(after-before <= waitingMemoryGoal)))
	for _, status := range []string{"RUNNING", "FAILED"} { // all instances, and none
		began := time.Now()
		page, err := h.list(ctx, workflowapi.Query{Statuses: []string{status}})
		if err != nil {
			return err
		}
		took := time.Since(began)
		add("first page of "+status, fmt.Sprintf("%.0f ms, %d instances", millis(took), len(page.Instances)), fmt.Sprintf("≤ %s: %s", firstPageGoal, met(took <= firstPageGoal)))
	}
	return nil
}

func (h *workflowHost) list(ctx context.Context, q workflowapi.Query) (page workflowapi.Page, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+h.sidecar.addr+workflowapi.Path+"?"+q.Values().Encode(), nil)
	if err != nil {
		return page, err
	}
	res, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return page, err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return page, fmt.Errorf("list the instances: %s", res.Status)
	}
	err = json.NewDecoder(res.Body).Decode(&page)
	return page, err
}
