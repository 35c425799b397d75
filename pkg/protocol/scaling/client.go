package scaling

import (
	"context"

	"google.golang.org/grpc"
)

// A Client asks a scaler as KEDA does.
type Client struct{ conn grpc.ClientConnInterface }

// NewClient returns the client of the scaler behind a connection.
func NewClient(conn grpc.ClientConnInterface) Client { return Client{conn} }

// GetMetricSpec returns the name of the metric, and its value for one replica.
func (c Client) GetMetricSpec(ctx context.Context, ref *ScaledObjectRef) (*GetMetricSpecResponse, error) {
	response := new(GetMetricSpecResponse)
	return response, c.conn.Invoke(ctx, "/"+service+"/GetMetricSpec", ref, response)
}

// GetMetrics returns the app's work.
func (c Client) GetMetrics(ctx context.Context, req *GetMetricsRequest) (*GetMetricsResponse, error) {
	response := new(GetMetricsResponse)
	return response, c.conn.Invoke(ctx, "/"+service+"/GetMetrics", req, response)
}

// IsActive says whether the app needs a replica.
func (c Client) IsActive(ctx context.Context, ref *ScaledObjectRef) (*IsActiveResponse, error) {
	response := new(IsActiveResponse)
	return response, c.conn.Invoke(ctx, "/"+service+"/IsActive", ref, response)
}

// StreamIsActive follows the response of IsActive until ctx ends. The stream ends with io.EOF when its scaler stops.
func (c Client) StreamIsActive(ctx context.Context, ref *ScaledObjectRef) (grpc.ServerStreamingClient[IsActiveResponse], error) {
	call, err := c.conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/"+service+"/StreamIsActive")
	if err != nil {
		return nil, err
	}
	_ = call.SendMsg(ref) // Recv has the error
	return &grpc.GenericClientStream[ScaledObjectRef, IsActiveResponse]{ClientStream: call}, nil
}
