// Package keda is a client of KEDA's external scaler protocol, for tests. It shares no code with the scheduler's
// scaler, so it also checks the names of the methods and the numbers of the fields.
package keda

import (
	"context"
	"maps"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// A Trigger asks about one app of the namespace default.
type Trigger struct {
	conn *grpc.ClientConn
	// ref is the ScaledObjectRef.
	ref []byte
}

const externalScaler = "/externalscaler.ExternalScaler/"

// NewTrigger returns a trigger. Its metadata are appID and more, which may be nil.
func NewTrigger(conn *grpc.ClientConn, appID string, more map[string]string) Trigger {
	ref := withField(withField(nil, 1, appID), 2, "default")
	metadata := map[string]string{"appID": appID}
	maps.Copy(metadata, more)
	for key, value := range metadata {
		ref = withField(ref, 3, withField(withField(nil, 1, key), 2, value))
	}
	return Trigger{conn, ref}
}

// AwaitActive returns when the stream says that the app has work.
func (k Trigger) AwaitActive(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream, err := k.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, externalScaler+"StreamIsActive")
	if err == nil {
		err = stream.SendMsg(rawMessage(k.ref))
	}
	if err == nil {
		err = stream.CloseSend()
	}
	for active := new(wrapperspb.BoolValue); err == nil && !active.GetValue(); {
		err = stream.RecvMsg(active)
	}
	return err
}

// IsActive says whether the app needs a replica.
func (k Trigger) IsActive(ctx context.Context) (bool, error) {
	active := new(wrapperspb.BoolValue)
	err := k.conn.Invoke(ctx, externalScaler+"IsActive", rawMessage(k.ref), active)
	return active.GetValue(), err
}

// Replicas returns the number that a HorizontalPodAutoscaler would choose.
func (k Trigger) Replicas(ctx context.Context) (int, error) {
	name, target, err := k.metric(ctx, "GetMetricSpec", k.ref)
	if err != nil {
		return 0, err
	}
	_, value, err := k.metric(ctx, "GetMetrics", withField(withField(nil, 1, k.ref), 2, name))
	return int(math.Ceil(value / target)), err
}

// metric reads the one MetricSpec or MetricValue of a response. Both have a name, an integer and a float.
func (k Trigger) metric(ctx context.Context, method string, request []byte) (name string, value float64, err error) {
	response := new(wrapperspb.BytesValue)
	if err := k.conn.Invoke(ctx, externalScaler+method, rawMessage(request), response); err != nil {
		return "", 0, err
	}
	for rest := response.GetValue(); len(rest) > 0; {
		number, _, size := protowire.ConsumeField(rest)
		if size < 0 {
			return "", 0, protowire.ParseError(size)
		}
		switch field := rest[protowire.SizeTag(number):]; number {
		case 1:
			name, _ = protowire.ConsumeString(field)
		case 2:
			n, _ := protowire.ConsumeVarint(field)
			value = float64(n)
		case 3:
			bits, _ := protowire.ConsumeFixed64(field)
			value = math.Float64frombits(bits)
		}
		rest = rest[size:]
	}
	return name, value, nil
}

func withField[T string | []byte](fields []byte, number protowire.Number, value T) []byte {
	return protowire.AppendBytes(protowire.AppendTag(fields, number, protowire.BytesType), []byte(value))
}

func rawMessage(fields []byte) *emptypb.Empty {
	m := new(emptypb.Empty)
	m.ProtoReflect().SetUnknown(fields)
	return m
}
