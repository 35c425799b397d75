package library

import (
	"bytes"
	"context"
	"encoding/json"
	"strconv"
	"sync"

	"github.com/camunda/zeebe/clients/go/v8/pkg/pb"
	"github.com/camunda/zeebe/clients/go/v8/pkg/zbc"
	"github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/bindings/zeebe/command"
	"github.com/dapr/components-contrib/bindings/zeebe/jobworker"
	"github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/hyperdapr/dapr/pkg/runtime/unexported"
)

var (
	zeebeClientField     = unexported.Declare[zbc.Client]("client", unexported.MadeBy(command.NewZeebeCommand), unexported.MadeBy(jobworker.NewZeebeJobWorker))
	zeebeGatewayField    = unexported.Declare[pb.GatewayClient]("gateway", unexported.Type[zbc.ClientImpl]())
	zeebeConnectionField = unexported.Declare[*grpc.ClientConn]("connection", unexported.Type[zbc.ClientImpl]())
)

// NewZeebeCommand returns the driver of bindings.zeebe.command. The library's driver rounds large numbers in
// variables.
func NewZeebeCommand(l logger.Logger) bindings.OutputBinding {
	return zeebeCommand{output{command.NewZeebeCommand(l), func(ctx context.Context, driver bindings.OutputBinding, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
		var data struct{ Variables json.RawMessage }
		if json.Unmarshal(req.Data, &data) == nil && isObject(data.Variables) {
			ctx = context.WithValue(ctx, variablesKey{}, string(data.Variables))
		}
		return driver.Invoke(ctx, req)
	}}}
}

type (
	zeebeCommand struct{ output }
	variablesKey struct{}
)

// Init implements binding.Driver.
func (c zeebeCommand) Init(ctx context.Context, m bindings.Metadata) error {
	if err := c.output.Init(ctx, m); err != nil {
		return err
	}
	keepVariables(c.OutputBinding, func(ctx context.Context, _ any) any { return ctx.Value(variablesKey{}) })
	return nil
}

// ContentTypeOf says that the data of a deployment is the content of a file, such as BPMN.
func (zeebeCommand) ContentTypeOf(req *bindings.InvokeRequest) string {
	if req.Operation == command.DeployResourceOperation || req.Operation == command.DeployProcessOperation {
		return "application/octet-stream"
	}
	return ""
}

// NewZeebeJobWorker returns the driver of bindings.zeebe.jobworker. If the app responds with a JSON
// object, its fields become variables of the process, with all digits of their numbers. Another response, such as
// "OK", completes the job without variables. The library's driver fails the job then.
func NewZeebeJobWorker(l logger.Logger) bindings.InputBinding {
	return &jobWorker{InputBinding: jobworker.NewZeebeJobWorker(l)}
}

type jobWorker struct {
	bindings.InputBinding
	responses sync.Map // of the jobs that the driver is about to complete, by key
}

// Init implements binding.Driver.
func (w *jobWorker) Init(ctx context.Context, m bindings.Metadata) error {
	if err := w.InputBinding.Init(ctx, m); err != nil {
		return err
	}
	keepVariables(w.InputBinding, func(_ context.Context, request any) (variables any) {
		if job, ok := request.(*pb.CompleteJobRequest); ok {
			variables, _ = w.responses.LoadAndDelete(strconv.FormatInt(job.GetJobKey(), 10))
		}
		return variables
	})
	return nil
}

// UsesAnswers implements binding.Answered.
func (*jobWorker) UsesAnswers() {}

// Read implements bindings.InputBinding.
func (w *jobWorker) Read(ctx context.Context, handler bindings.Handler) error {
	return w.InputBinding.Read(ctx, func(ctx context.Context, job *bindings.ReadResponse) ([]byte, error) {
		response, err := handler(ctx, job)
		if err != nil || !isObject(response) {
			return nil, err
		}
		if !json.Valid(response) {
			return response, nil // the driver fails the job, and says why
		}
		if job.Metadata["X-Zeebe-Autocomplete"] == "true" {
			w.responses.Store(job.Metadata["X-Zeebe-Job-Key"], string(response))
		}
		return nil, nil
	})
}

// GetComponentMetadata returns the names of the settings.
func (w *jobWorker) GetComponentMetadata() metadata.MetadataMap { return settings(w.InputBinding) }

func isObject(data []byte) bool { return bytes.HasPrefix(bytes.TrimSpace(data), []byte("{")) }

// keepVariables makes an open driver send the variables that the app has written. original returns them as a
// string, or else nil.
func keepVariables(driver any, original func(ctx context.Context, request any) any) {
	client := *zeebeClientField.Of(driver)
	*zeebeGatewayField.Of(client) = pb.NewGatewayClient(exactVariables{*zeebeConnectionField.Of(client), original})
}

type exactVariables struct {
	grpc.ClientConnInterface
	original func(ctx context.Context, request any) any
}

// Invoke implements grpc.ClientConnInterface.
func (c exactVariables) Invoke(ctx context.Context, method string, request, reply any, options ...grpc.CallOption) error {
	if variables, ok := c.original(ctx, request).(string); ok {
		message := request.(proto.Message).ProtoReflect()
		if outer, ok := request.(*pb.CreateProcessInstanceWithResultRequest); ok {
			message = outer.GetRequest().ProtoReflect()
		}
		if f := message.Descriptor().Fields().ByName("variables"); f != nil {
			message.Set(f, protoreflect.ValueOfString(variables))
		}
	}
	return c.ClientConnInterface.Invoke(ctx, method, request, reply, options...)
}
