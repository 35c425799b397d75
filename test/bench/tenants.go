package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/test/helpers/keda"
)

const tenantsTitle = "quotas and the scaler"

const (
	// besideFullGoal limits the CPU time of a job beside a full namespace, as a multiple of that in an empty scheduler.
	besideFullGoal = 2
	// signalGoal limits the time from a due job to the scaler's signal.
	signalGoal = time.Second
	// quotaPerJob is less than the scheduler counts for any job, so n jobs fill n times that.
	quotaPerJob = 100
)

// tenants is a scheduler with a quota and a scaler.
type tenants struct {
	*process
	jobs   schedulerv1.SchedulerClient
	admin  schedulerapi.Admin
	scaler *grpc.ClientConn
}

// measureTenants adds the rows about a scheduler in which one namespace is full.
func (b *bench) measureTenants(ctx context.Context, r *report) error {
	if !b.only.MatchString(tenantsTitle) {
		return nil
	}
	for _, n := range []int{b.waiting / 10, b.waiting} {
		fmt.Fprintf(b.progress, "%s: %d jobs\n", tenantsTitle, n)
		rows, err := b.tenantRows(ctx, n)
		if err != nil {
			return err
		}
		r.workflows = append(r.workflows, rows...)
	}
	return nil
}

func (b *bench) tenantRows(ctx context.Context, n int) ([][]string, error) {
	ports, err := freePorts(4)
	if err != nil {
		return nil, err
	}
	p, err := b.scheduler(ctx, ports, "--etcd-data-dir", filepath.Join(b.home, fmt.Sprint("etcd-", n)),
		"--scaler-port", ports[3], "--scaler-wake-after-restore", "0", "--max-namespace-jobs-memory", strconv.Itoa(n*quotaPerJob))
	if err != nil {
		return nil, err
	}
	defer p.stop()
	if err := p.wait(ctx, p.listens); err != nil {
		return nil, p.failed("wait for the scheduler", err)
	}
	conns := map[string]*grpc.ClientConn{}
	for _, port := range []string{ports[0], ports[1], ports[3]} {
		conns[port], err = grpc.NewClient("127.0.0.1:"+port, grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
		if err != nil {
			return nil, err
		}
		defer conns[port].Close()
	}
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	t := tenants{p, schedulerv1.NewSchedulerClient(conns[ports[1]]), schedulerapi.NewAdminClient(conns[ports[0]]), conns[ports[3]]}
	rows, err := t.measure(ctx, n, b.duration)
	if err != nil {
		return nil, p.failed("measure "+tenantsTitle, err)
	}
	return rows, nil
}

func (t tenants) measure(ctx context.Context, n int, d time.Duration) ([][]string, error) {
	job := schedulerapi.Key{Namespace: "default", AppID: "shop"}
	timer := schedulerapi.Key{Namespace: "full", AppID: "shop", ActorType: "dapr.internal.full.shop.workflow", ActorID: "1"}
	baseline, err := t.cpuOfJob(ctx, job, d)
	if err != nil {
		return nil, err
	}
	if err := t.fill(ctx, n); err != nil {
		return nil, err
	}
	var rows [][]string
	for i, title := range []string{"a job beside a full namespace", "a workflow's timer in a full namespace"} {
		cpu, err := t.cpuOfJob(ctx, []schedulerapi.Key{job, timer}[i], d)
		if err != nil {
			return nil, err
		}
		ratio := float64(cpu) / float64(baseline)
		rows = append(rows, []string{
			fmt.Sprintf("%s of %d jobs", title, n),
			fmt.Sprintf("%s of the scheduler's CPU time, %.1f × an empty scheduler", micros(cpu), ratio),
			fmt.Sprintf("≤ %d: %s", besideFullGoal, met(ratio <= besideFullGoal)),
		})
	}
	times, err := t.signalTimes(ctx)
	if err != nil {
		return nil, err
	}
	longest := times[len(times)-1]
	return append(rows, []string{
		fmt.Sprintf("from creating a due job to the scaler's signal, beside %d jobs", n),
		fmt.Sprintf("%.1f ms (median of %d; at most %.1f)", millis(times[len(times)/2]), len(times), millis(longest)),
		fmt.Sprintf("≤ %s: %s", signalGoal, met(longest <= signalGoal)),
	}), nil
}

func (t tenants) schedule(ctx context.Context, key schedulerapi.Key, dueTime string) error {
	_, err := t.jobs.ScheduleJob(ctx, &schedulerv1.ScheduleJobRequest{
		Name: key.Name, Metadata: key.Metadata(), Job: &schedulerv1.Job{DueTime: &dueTime}, Overwrite: true,
	})
	return err
}

// cpuOfJob returns the scheduler's CPU time for creating and deleting a job that is like the key, with 32 callers.
func (t tenants) cpuOfJob(ctx context.Context, like schedulerapi.Key, d time.Duration) (time.Duration, error) {
	connect := func(ctx context.Context, connection int) (func() error, error) {
		key := like
		key.Name = strconv.Itoa(connection)
		return func() error {
			if err := t.schedule(ctx, key, "24h"); err != nil {
				return err
			}
			_, err := t.jobs.DeleteJob(ctx, &schedulerv1.DeleteJobRequest{Name: key.Name, Metadata: key.Metadata()})
			return err
		}, nil
	}
	if _, err := send(ctx, connect, 1, 0); err != nil { // it waits for the election
		return 0, err
	}
	before, _ := cpuTime(t.pid()) // if it has ended, the calls fail
	l, err := send(ctx, connect, 32, d)
	if err != nil {
		return 0, err
	}
	after, err := cpuTime(t.pid())
	return (after - before) / time.Duration(len(l.latencies)), err
}

// fill imports n jobs into the namespace full, and checks that it then takes no other.
func (t tenants) fill(ctx context.Context, n int) error {
	records := make([]schedulerapi.Record, n)
	for i := range records {
		records[i] = schedulerapi.Record{Key: schedulerapi.Key{Namespace: "full", AppID: "shop", Name: strconv.Itoa(i)}, Job: &schedulerv1.Job{DueTime: new("24h")}}
	}
	for page := range slices.Chunk(records, schedulerapi.MaxPageJobs) {
		if _, err := t.admin.Import(ctx, schedulerapi.ImportRequest{Records: page}); err != nil {
			return err
		}
	}
	err := t.schedule(ctx, schedulerapi.Key{Namespace: "full", AppID: "shop", Name: "another"}, "24h")
	if status.Code(err) != codes.ResourceExhausted {
		return errors.Join(errors.New("the full namespace has not refused a job for its quota"), err)
	}
	return nil
}

// signalTimes wakes some apps by a job each, and returns how long that took, in ascending order.
func (t tenants) signalTimes(ctx context.Context) (times []time.Duration, _ error) {
	for i := range 21 {
		key := schedulerapi.Key{Namespace: "default", AppID: fmt.Sprint("asleep-", i), Name: "now"}
		trigger := keda.NewTrigger(t.scaler, key.AppID, nil)
		signaled := make(chan error, 1)
		go func() { signaled <- trigger.AwaitActive(ctx) }()
		// A new leader does not know yet that the app is idle.
		if err := t.wait(ctx, func(ctx context.Context) bool { active, err := trigger.IsActive(ctx); return err == nil && !active }); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := t.schedule(ctx, key, "0s"); err != nil {
			return nil, err
		}
		if err := <-signaled; err != nil {
			return nil, err
		}
		times = append(times, time.Since(began))
	}
	slices.Sort(times)
	return times, nil
}
