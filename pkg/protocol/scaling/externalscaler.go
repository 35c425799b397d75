package scaling

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
	"github.com/hyperdapr/dapr/pkg/system/backoff"
)

// This file gives the demand of apps to KEDA, in its protocol for external scalers.
//
// KEDA has no certificate of our authority. So whoever reaches a scaler may ask about any app, and learns only counts.

const service = "externalscaler.ExternalScaler"

const (
	metricName = "dapr-work"
	// maxCalls limits the open calls of a server, with their streams. KEDA keeps one stream for each trigger.
	maxCalls = 20_000
	// maxRequest is the most bytes of a request.
	maxRequest = 64 << 10
	// checkEvery is how often a stream looks at an app that is active.
	checkEvery = 2 * time.Second
	// quietFor is how long after a signal KEDA is taken to keep an app awake.
	quietFor = 30 * time.Second
	// maxRepeats is the most signals in a second, over all streams of a server, for apps that should be awake already.
	maxRepeats = 2
	// retryAfter is a stream's pause after its Source has failed.
	retryAfter = 250 * time.Millisecond
)

// A Source responds as schedulerapi.GetDemand does. A server calls it concurrently.
type Source func(ctx context.Context, q schedulerapi.DemandQuery) (schedulerapi.DemandState, error)

type scaler struct {
	source  Source
	calls   *semaphore.Weighted
	repeats *rate.Limiter
	stopped <-chan struct{}
}

// NewServer returns the gRPC server of a scaler. Its streams end when stopped is closed.
func NewServer(source Source, stopped <-chan struct{}) *grpc.Server {
	s := &scaler{source: source, calls: semaphore.NewWeighted(maxCalls), repeats: rate.NewLimiter(maxRepeats, 2*maxRepeats), stopped: stopped}
	server := grpc.NewServer(grpc.MaxRecvMsgSize(maxRequest), grpc.MaxHeaderListSize(maxRequest))
	server.RegisterService(&grpc.ServiceDesc{
		ServiceName: service,
		Methods: []grpc.MethodDesc{
			unary(s, "GetMetricSpec", getMetricSpec), unary(s, "GetMetrics", s.getMetrics), unary(s, "IsActive", s.isActive),
		},
		Streams: []grpc.StreamDesc{{StreamName: "StreamIsActive", Handler: s.streamIsActive, ServerStreams: true}},
	}, nil)
	return server
}

func unary[Request, Answer any](s *scaler, name string, serve func(context.Context, *Request) (*Answer, error)) grpc.MethodDesc {
	handle := func(_ any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		if err := s.admit(); err != nil {
			return nil, err
		}
		defer s.calls.Release(1)
		req := new(Request)
		if err := decode(req); err != nil {
			return nil, err
		}
		return serve(ctx, req)
	}
	return grpc.MethodDesc{MethodName: name, Handler: handle}
}

func (s *scaler) admit() error {
	if !s.calls.TryAcquire(1) {
		return status.Errorf(codes.ResourceExhausted, "this scaler has reached its limit of %d open calls; let only KEDA reach its port", maxCalls)
	}
	return nil
}

func getMetricSpec(_ context.Context, ref *ScaledObjectRef) (*GetMetricSpecResponse, error) {
	t, err := triggerOf(ref)
	if err != nil {
		return nil, err
	}
	spec := &MetricSpec{MetricName: metricName, TargetSize: t.targetWork, TargetSizeFloat: float64(t.targetWork)}
	return &GetMetricSpecResponse{MetricSpecs: []*MetricSpec{spec}}, nil
}

func (s *scaler) getMetrics(ctx context.Context, req *GetMetricsRequest) (*GetMetricsResponse, error) {
	state, err := s.ask(ctx, req.GetScaledObjectRef())
	if err != nil {
		return nil, err
	}
	work := state.Work
	if state.Active {
		work = max(work, 1) // with scalingModifiers, KEDA derives the activity from this value
	}
	value := &MetricValue{MetricName: metricName, MetricValue: int64(work), MetricValueFloat: float64(work)}
	return &GetMetricsResponse{MetricValues: []*MetricValue{value}}, nil
}

func (s *scaler) isActive(ctx context.Context, ref *ScaledObjectRef) (*IsActiveResponse, error) {
	state, err := s.ask(ctx, ref)
	return &IsActiveResponse{Result: state.Active}, err
}

func (s *scaler) ask(ctx context.Context, ref *ScaledObjectRef) (schedulerapi.DemandState, error) {
	t, err := triggerOf(ref)
	if err != nil {
		return schedulerapi.DemandState{}, err
	}
	return s.source(ctx, t.DemandQuery)
}

// streamIsActive is silent while the demand is unknown, and ends without an error. Each error of a stream would double
// KEDA's pause before the next one, up to a minute, and the app would wake only by polling meanwhile.
func (s *scaler) streamIsActive(_ any, call grpc.ServerStream) error {
	if err := s.admit(); err != nil {
		return err
	}
	defer s.calls.Release(1)
	ref := new(ScaledObjectRef)
	if err := call.RecvMsg(ref); err != nil {
		return err
	}
	t, err := triggerOf(ref)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(call.Context())
	defer cancel()
	go func() { // it ends with the call
		select {
		case <-s.stopped:
			cancel()
		case <-ctx.Done():
		}
	}()
	return s.signal(ctx, call, t.DemandQuery)
}

// signal tells KEDA of an app's work until ctx ends.
//
// KEDA writes the ScaledObject's status for each signal, and queues what exceeds its limit of API requests. So only a
// signal that may have to wake the app is always sent, and KEDA's polls keep a busy app awake. The other signals share
// a budget. They help if the cooldown is short, or if KEDA has dropped a signal while it set the ScaledObject up.
func (s *scaler) signal(ctx context.Context, call grpc.ServerStream, q schedulerapi.DemandQuery) error {
	var signaled time.Time
	for wasActive := false; ctx.Err() == nil; {
		state, err := s.source(ctx, q)
		if err != nil {
			backoff.Sleep(ctx, retryAfter)
			continue
		}
		mayBeAsleep := !wasActive && time.Since(signaled) >= quietFor
		send := !state.Active || mayBeAsleep || s.repeats.Allow()
		if send {
			if err := call.SendMsg(&IsActiveResponse{Result: state.Active}); err != nil {
				return err
			}
		}
		wasActive = state.Active
		q.UntilActive = !state.Active
		if state.Active {
			if send {
				signaled = time.Now()
			}
			backoff.Sleep(ctx, checkEvery)
		}
	}
	return nil
}
