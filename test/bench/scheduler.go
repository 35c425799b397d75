package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

// The goals for a scheduler that is killed and starts again. They apply to goalReminders.
const (
	goalReminders       = 1_000_000
	restartGoal         = 15 * time.Second
	schedulerMemoryGoal = memory(700_000_000)
)

const (
	// workTimeout limits the import, the restart and the activation of actors.
	workTimeout = 10 * time.Minute
	// settleTime is how long the memory is watched after the scheduler serves.
	settleTime = 3 * time.Second
)

// runRestart gives reminders to a scheduler with an embedded etcd, kills it, and measures the next start.
func (b *bench) runRestart(ctx context.Context, out io.Writer) error {
	ports, err := freePorts(3)
	if err != nil {
		return err
	}
	first, err := b.scheduler(ctx, ports)
	if err != nil {
		return err
	}
	conn, err := grpc.NewClient("127.0.0.1:"+ports[0], grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	if err != nil {
		return err
	}
	defer conn.Close()
	admin := schedulerapi.NewAdminClient(conn)
	if _, err := first.peakUntil(ctx, func(ctx context.Context) error { return b.importReminders(ctx, admin) }); err != nil {
		return first.failed("import the reminders", err)
	}
	if err := first.cmd.Process.Kill(); err != nil {
		return err
	}
	<-first.ended

	began := time.Now()
	next, err := b.scheduler(ctx, ports)
	if err != nil {
		return err
	}
	var took, cpu time.Duration
	peak, err := next.peakUntil(ctx, func(ctx context.Context) error {
		if err := next.wait(ctx, next.listens); err != nil {
			return err
		}
		conn.ResetConnectBackoff()
		for ctx.Err() == nil {
			if _, err := admin.Get(ctx, nthReminder(b.reminders-1)); err == nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		took = time.Since(began)
		var err error
		cpu, err = cpuTime(next.pid())
		time.Sleep(settleTime)
		return err
	})
	if err != nil {
		return next.failed("wait for the restart", err)
	}
	last, err := memoryOf(next.pid())
	if err != nil {
		return err
	}
	timeGoal, memoryGoal := "", ""
	if b.reminders == goalReminders {
		timeGoal = fmt.Sprintf("≤ %.0f s: %s", restartGoal.Seconds(), met(took <= restartGoal))
		memoryGoal = fmt.Sprintf("≤ %s: %s", schedulerMemoryGoal.megabytes(), met(peak <= schedulerMemoryGoal))
	}
	var text strings.Builder
	table(&text, [][]string{
		{fmt.Sprintf("scheduler with %d reminders, after a kill", b.reminders), "", "goal"},
		{"time until it serves", fmt.Sprintf("%.1f s", took.Seconds()), timeGoal},
		{"CPU time until then", fmt.Sprintf("%.1f s", cpu.Seconds()), ""},
		{"private memory, the most", peak.megabytes(), memoryGoal},
		{"private memory afterwards", last.megabytes(), ""},
	})
	_, err = io.WriteString(out, text.String())
	return err
}

// scheduler starts one replica. The ports are for the admin calls, for sidecars and for etcd's peers. The flags
// override the others.
func (b *bench) scheduler(ctx context.Context, ports []string, flags ...string) (*process, error) {
	return b.keep(start(command(ctx, b.controlplane(), append([]string{
		"scheduler", "--id=bench", "--etcd-data-dir", filepath.Join(b.home, "etcd"),
		"--admin-port", ports[0], "--port", ports[1], "--etcd-initial-cluster=bench=http://127.0.0.1:" + ports[2],
		"--etcd-client-port=0", "--healthz-port=0", "--metrics-port=0",
		"--listen-address=127.0.0.1", "--healthz-listen-address=127.0.0.1", "--metrics-listen-address=127.0.0.1",
	}, flags...)...), "127.0.0.1:"+ports[0]))
}

// nthReminder scatters the ids, because keys that arrive in their order would flatter etcd.
func nthReminder(n int) schedulerapi.Key {
	const odd = 2654435761 // so that no id comes twice
	return schedulerapi.Key{Namespace: "default", AppID: "shop", ActorType: "Order", ActorID: fmt.Sprintf("%08x", uint32(n)*odd), Name: "expire"}
}

func (b *bench) importReminders(ctx context.Context, admin schedulerapi.Admin) error {
	fmt.Fprintf(b.progress, "import %d reminders\n", b.reminders)
	data, err := anypb.New(wrapperspb.Bytes(make([]byte, 100)))
	if err != nil {
		return err
	}
	job := &schedulerv1.Job{DueTime: new("24h"), Schedule: new("@every 24h0m0s"), Data: data}
	for n := 0; n < b.reminders; {
		var records []schedulerapi.Record
		for ; n < b.reminders && len(records) < schedulerapi.MaxPageJobs; n++ {
			records = append(records, schedulerapi.Record{Key: nthReminder(n), Job: job})
		}
		if _, err := admin.Import(ctx, schedulerapi.ImportRequest{Records: records}); err != nil {
			return err
		}
	}
	return nil
}

// peakUntil returns the most private memory that the process has while work runs. The kernel's own high-water
// mark would include the mapped files.
func (p *process) peakUntil(ctx context.Context, work func(context.Context) error) (peak memory, err error) {
	ctx, cancel := context.WithTimeout(ctx, workTimeout)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()
	for {
		select {
		case err := <-done:
			return peak, cmp.Or(err, ctx.Err())
		case <-p.ended:
			cancel()
			return 0, errors.Join(errEnded, <-done)
		case <-time.After(20 * time.Millisecond):
			m, _ := memoryOf(p.pid()) // it fails only for a process that has ended
			peak = max(peak, m)
		}
	}
}
