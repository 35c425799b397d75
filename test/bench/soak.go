package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	commonv1 "github.com/dapr/dapr/pkg/proto/common/v1"
	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/types/known/anypb"
)

const (
	soakConnections = 4 // for each kind of call
	capacityTime    = 5 * time.Second
	parts           = 3 // of which the first and the last are compared
	// memoryGrowth is how much more memory a sidecar may need in the last part, in bytes. The
	// garbage collector makes such differences.
	memoryGrowth = 6 << 20
)

var errGrows = errors.New("a sidecar needs more memory than at the beginning")

// runSoak sends all kinds of calls at half of the speed that the machine can reach.
func (b *bench) runSoak(ctx context.Context, out io.Writer) error {
	b.connections = []int{soakConnections}
	calls, sidecars, err := b.soakCalls(ctx)
	if err != nil {
		return err
	}
	fmt.Fprintf(b.progress, "capacity, for %s\n", capacityTime)
	pauses := make([]time.Duration, len(calls))
	capacity, err := sendAll(ctx, calls, pauses, capacityTime)
	if err != nil {
		return err
	}
	for i, l := range capacity {
		pauses[i] = 2 * l.elapsed * soakConnections / time.Duration(len(l.latencies))
	}

	var loads [parts][]load
	var used [parts][]int64 // the mean for each sidecar
	for part := range parts {
		fmt.Fprintf(b.progress, "part %d of %d, for %s\n", part+1, parts, b.soak/parts)
		watching, stop := context.WithCancel(ctx)
		means := make(chan []int64, 1)
		go func() { means <- meanMemory(watching, sidecars) }()
		loads[part], err = sendAll(ctx, calls, pauses, b.soak/parts)
		stop()
		used[part] = <-means
		if err != nil {
			return err
		}
	}

	var text strings.Builder
	rows := [][]string{{"call", "number", "per second", "p50 first", "p50 last", "p99 first", "p99 last"}}
	first, last := loads[0], loads[parts-1]
	for i, c := range calls {
		number := 0
		for _, l := range loads {
			number += len(l[i].latencies)
		}
		rows = append(rows, []string{
			c.title, fmt.Sprint(number), fmt.Sprintf("%.0f", last[i].perSecond()), micros(first[i].percentile(50)), micros(last[i].percentile(50)),
			micros(first[i].percentile(99)), micros(last[i].percentile(99)),
		})
	}
	table(&text, rows)
	text.WriteString("\nNo call failed. First and last are the first and the last third of the time.\n\n")
	rows = [][]string{{"private memory", "first", "last", "goal"}}
	flat := true
	for i, s := range sidecars {
		before, after := used[0][i], used[parts-1][i]
		ok := after <= before+memoryGrowth
		flat = flat && ok
		rows = append(rows, []string{s.name, fmt.Sprintf("%.1f MiB", mebi(before)), fmt.Sprintf("%.1f MiB", mebi(after)),
			fmt.Sprintf("≤ %.0f MiB more: %s", mebi(memoryGrowth), met(ok))})
	}
	table(&text, rows)
	if _, err := io.WriteString(out, text.String()); err != nil {
		return err
	}
	if !flat {
		return errGrows
	}
	return nil
}

// sendAll sends all kinds of calls at the same time.
func sendAll(ctx context.Context, calls []subject, pauses []time.Duration, d time.Duration) ([]load, error) {
	group, ctx := errgroup.WithContext(ctx)
	loads := make([]load, len(calls))
	for i, c := range calls {
		group.Go(func() (err error) {
			if loads[i], err = sendEvery(ctx, c.connect, soakConnections, d, pauses[i]); err != nil {
				return fmt.Errorf("%s: %w", c.title, err)
			}
			return nil
		})
	}
	return loads, group.Wait()
}

// meanMemory returns the mean private memory of each process until the context ends.
func meanMemory(ctx context.Context, processes []named) []int64 {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	total := make([]int64, len(processes))
	for n := int64(1); ; n++ {
		for i, p := range processes {
			m, _ := memoryOf(p.pid()) // a process that has ended fails the calls
			total[i] += int64(m)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			for i := range total {
				total[i] /= n
			}
			return total
		}
	}
}

// soakCalls starts two sidecars with their apps, and returns the calls.
func (b *bench) soakCalls(ctx context.Context) (calls []subject, sidecars []named, err error) {
	redis, err := b.keep(startRedis(ctx, b.home))
	if err != nil {
		return nil, nil, err
	}
	appServer, err := b.keep(startRole(ctx, "app"))
	if err != nil {
		return nil, nil, err
	}
	events, eventsPort, err := b.startSubscriber(ctx)
	if err != nil {
		return nil, nil, err
	}
	resources, err := b.component("statestore", "state.redis", map[string]string{"redisHost": redis.addr})
	if err != nil {
		return nil, nil, err
	}
	broker, err := b.component("pubsub", "pubsub.redis", map[string]string{"redisHost": redis.addr, "maxLenApprox": "1000"})
	if err != nil {
		return nil, nil, err
	}
	if err := os.WriteFile(filepath.Join(resources, "subscription.yaml"), []byte(subscription), 0o600); err != nil {
		return nil, nil, err
	}
	_, appPort, _ := strings.Cut(appServer.addr, ":")
	calleeID := b.appID("callee")
	callee, _, err := b.sidecar(ctx, calleeID, "--resources-path", b.emptyDir(), "--app-port", appPort)
	if _, err = b.keep(callee, err); err != nil {
		return nil, nil, err
	}
	caller, _, err := b.sidecar(ctx, "bench-caller", "--resources-path", resources, "--resources-path", broker, "--app-port", eventsPort)
	if _, err = b.keep(caller, err); err != nil {
		return nil, nil, err
	}
	const state = "/v1.0/state/statestore"
	save := post(caller.addr, state, `[{"key":"order","value":`+value+`}]`, 204)
	if _, err := send(ctx, save, 1, time.Millisecond); err != nil { // there must be something to get
		return nil, nil, caller.failed("save", err)
	}
	return []subject{
		{title: "save state", connect: save},
		{title: "get state", connect: get(caller.addr, state+"/order")},
		{title: "invoke, HTTP", connect: post(caller.addr, "/v1.0/invoke/"+calleeID+"/method/neworder", order, 200)},
		{title: "invoke, gRPC", connect: invokeGRPC(caller.grpc, calleeID)},
		{title: "publish and deliver", connect: events.delivered(func(event string) connector {
			return post(caller.addr, "/v1.0/publish/pubsub/"+topic, event, 204)
		})},
	}, []named{{"caller", caller}, {"callee", callee}}, nil
}

// invokeGRPC calls the app through the gRPC API at the address.
func invokeGRPC(address, calleeID string) connector {
	return func(ctx context.Context, _ int) (call func() error, err error) {
		conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { conn.Close() })
		client := runtimev1.NewDaprClient(conn)
		return func() error {
			response, err := client.InvokeService(ctx, &runtimev1.InvokeServiceRequest{Id: calleeID, Message: &commonv1.InvokeRequest{
				Method: "neworder", ContentType: "application/json", Data: &anypb.Any{Value: []byte(order)},
				HttpExtension: &commonv1.HTTPExtension{Verb: commonv1.HTTPExtension_POST},
			}})
			if err == nil && string(response.GetData().GetValue()) != reply {
				err = fmt.Errorf("expected %s, not %s", reply, response.GetData().GetValue())
			}
			return err
		}, nil
	}
}
