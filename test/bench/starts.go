package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"github.com/redis/go-redis/v9"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/hyperdapr/dapr/pkg/protocol/workflowapi"
	"github.com/hyperdapr/dapr/test/helpers/flows"
)

const startsTitle = "workflows from events"

// startGoal is the CPU time of an event whose rule starts a workflow, as a multiple of one whose handler does.
const startGoal = 1

// Each way gets startTurns turns of startsPerTurn events, after one that warms up.
const startTurns, startsPerTurn = 9, 300

// The topics of the two ways.
const byHand, byRule = "by-hand", "by-rule"

// starter is the subscriber that users write without the rule startWorkflow. It makes the call of the SDKs.
func starter() http.Handler {
	var hub atomic.Pointer[protos.TaskHubSidecarServiceClient]
	mux := http.NewServeMux()
	handle := func(path string, f func(ctx context.Context, body []byte) error) {
		mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err == nil {
				err = f(r.Context(), body)
			}
			if err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		})
	}
	// The sidecar starts after the app, so its address arrives in a request.
	handle("/sidecar", func(_ context.Context, address []byte) error {
		conn, err := flows.Dial(string(address))
		client := protos.NewTaskHubSidecarServiceClient(conn)
		hub.Store(&client)
		return err
	})
	handle("/orders", func(ctx context.Context, body []byte) error {
		var e struct {
			Data struct {
				ID   string
				Plan json.RawMessage
			}
		}
		if err := json.Unmarshal(body, &e); err != nil {
			return err
		}
		_, err := (*hub.Load()).StartInstance(ctx, &protos.CreateInstanceRequest{InstanceId: e.Data.ID, Name: flows.Name, Input: wrapperspb.String(string(e.Data.Plan))})
		return err
	})
	return mux
}

// startsHost is one sidecar that has a subscription for each way.
type startsHost struct {
	*workflowHost
	subscriber *process
	broker     *redis.Client
	completed  int
}

// measureStarts adds the rows about events that start workflows. The two ways take turns, so that a change in the load of the
// machine meets both.
func (b *bench) measureStarts(ctx context.Context, r *report) error {
	if !b.only.MatchString(startsTitle) {
		return nil
	}
	h, err := b.startsHost(ctx)
	if err != nil {
		return err
	}
	defer h.broker.Close()
	for _, pace := range []struct {
		title string
		every time.Duration
	}{{"all at once", 0}, {"200 a second", 5 * time.Millisecond}} {
		fmt.Fprintf(b.progress, "%s: %s\n", startsTitle, pace.title)
		runtime, total := make(map[string][]time.Duration), make(map[string][]time.Duration)
		for turn := range startTurns + 1 {
			for _, topic := range []string{byHand, byRule} {
				ofRuntime, ofApp, err := h.turn(ctx, topic, pace.every)
				if err != nil {
					return h.sidecar.failed(startsTitle, err)
				}
				if turn > 0 {
					runtime[topic], total[topic] = append(runtime[topic], ofRuntime), append(total[topic], ofRuntime+ofApp)
				}
			}
		}
		figure := func(topic string) string {
			return fmt.Sprintf("%s of CPU; %s without the app", micros(median(total[topic])), micros(median(runtime[topic])))
		}
		ratio := float64(median(total[byRule])) / float64(median(total[byHand]))
		title := startsTitle + ", " + pace.title
		r.workflows = append(r.workflows,
			[]string{title + ": a subscriber", figure(byHand), ""},
			[]string{title + ": startWorkflow", fmt.Sprintf("%s; %.2f ×", figure(byRule), ratio), fmt.Sprintf("≤ %d: %s", startGoal, met(ratio <= startGoal))})
	}
	return nil
}

func (b *bench) startsHost(ctx context.Context) (*startsHost, error) {
	broker, err := b.keep(startRedis(ctx, b.home))
	if err != nil {
		return nil, err
	}
	resources, err := b.component("pubsub", "pubsub.redis", map[string]string{"redisHost": broker.addr})
	if err != nil {
		return nil, err
	}
	for topic, rule := range map[string]string{
		byHand: "default: /orders",
		byRule: "rules: [{startWorkflow: {name: " + flows.Name + ", id: event.data.id, input: event.data.plan}}]",
	} {
		text := fmt.Appendf(nil, "apiVersion: dapr.io/v2alpha1\nkind: Subscription\nmetadata: {name: %s}\nspec: {pubsubname: pubsub, topic: %[1]s, routes: {%s}}\n", topic, rule)
		if err := os.WriteFile(filepath.Join(resources, topic+".yaml"), text, 0o600); err != nil {
			return nil, err
		}
	}
	h := new(startsHost)
	if h.subscriber, err = b.keep(startRole(ctx, "starter")); err != nil {
		return nil, err
	}
	_, port, err := net.SplitHostPort(h.subscriber.addr)
	if err != nil {
		return nil, err
	}
	if h.workflowHost, err = b.workflowHost(ctx, startsTitle, redisStore, "--app-port", port, "--resources-path", resources); err != nil {
		return nil, err
	}
	if _, err := send(ctx, post(h.subscriber.addr, "/sidecar", h.sidecar.grpc, http.StatusOK), 1, 0); err != nil {
		return nil, err
	}
	page, err := h.list(ctx, workflowapi.Query{Limit: 1})
	h.completed, h.broker = page.Total, redis.NewClient(&redis.Options{Addr: broker.addr})
	return h, err
}

// turn publishes events straight to the broker, and waits until their workflows, which have no steps, have completed. It
// returns the CPU time for one event of the sidecar with the local service, and of the worker with the subscriber.
func (h *startsHost) turn(ctx context.Context, topic string, every time.Duration) (ofRuntime, ofApp time.Duration, err error) {
	spent := func() (ofRuntime, ofApp time.Duration, err error) {
		if ofRuntime, err = totalCPU(h.services.and(h.sidecar)); err == nil {
			ofApp, err = totalCPU([]*process{h.worker, h.subscriber})
		}
		return ofRuntime, ofApp, err
	}
	runtimeBefore, appBefore, err := spent()
	if err != nil {
		return 0, 0, err
	}
	began := time.Now()
	for i := range startsPerTurn {
		time.Sleep(time.Until(began.Add(time.Duration(i) * every)))
		event := fmt.Sprintf(`{"specversion":"1.0","id":"%d","source":"bench","type":"ordered","datacontenttype":"application/json","data":{"id":"order-%[1]d","plan":[]}}`, h.started.Add(1))
		if err := h.broker.XAdd(ctx, &redis.XAddArgs{Stream: topic, Values: []string{"data", event}}).Err(); err != nil {
			return 0, 0, err
		}
	}
	h.completed += startsPerTurn
	if err := h.sidecar.wait(ctx, func(ctx context.Context) bool {
		time.Sleep(100 * time.Millisecond) // a list costs CPU time too
		page, err := h.list(ctx, workflowapi.Query{Limit: 1})
		return err == nil && page.Counts["COMPLETED"] == h.completed
	}); err != nil {
		return 0, 0, fmt.Errorf("wait for the workflows of %s: %w", topic, err)
	}
	ofRuntime, ofApp, err = spent()
	return (ofRuntime - runtimeBefore) / startsPerTurn, (ofApp - appBefore) / startsPerTurn, err
}
