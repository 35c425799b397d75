package pluggable

import (
	"context"
	"log/slog"
	"strings"

	contrib "github.com/dapr/components-contrib/bindings"
	"github.com/dapr/components-contrib/metadata"
	componentsv1 "github.com/dapr/dapr/pkg/proto/components/v1"

	"github.com/hyperdapr/dapr/pkg/blocks/binding"
	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
	"github.com/hyperdapr/dapr/pkg/runtime/component"
)

// connector implements contrib.InputBinding, contrib.OutputBinding and binding.Undecided.
type connector struct {
	*link
	input, output bool
	operations    []contrib.OperationKind
}

// NewBinding returns the driver of a binding.
func NewBinding(spec component.Spec, log *slog.Logger) binding.Driver {
	return &connector{link: newLink(spec, log)}
}

// Init implements binding.Driver. It initialises the directions that the component has and that its metadata allows.
func (b *connector) Init(ctx context.Context, m contrib.Metadata) error {
	directions, _ := b.spec.Property("direction")
	wanted := func(s *session, service, direction string) bool {
		return s.has(service) && (strings.TrimSpace(directions) == "" || strings.Contains(strings.ToLower(directions), direction))
	}
	settings := &componentsv1.MetadataRequest{Properties: m.Properties}
	s, err := b.connect(ctx, func(ctx context.Context, s *session) error {
		if err := s.need("InputBinding", "OutputBinding"); err != nil {
			return err
		}
		if wanted(s, "InputBinding", "input") {
			if _, err := callIn(ctx, s, componentsv1.NewInputBindingClient, componentsv1.InputBindingClient.Init,
				&componentsv1.InputBindingInitRequest{Metadata: settings}); err != nil {
				return err
			}
		}
		if !wanted(s, "OutputBinding", "output") {
			return nil
		}
		_, err := callIn(ctx, s, componentsv1.NewOutputBindingClient, componentsv1.OutputBindingClient.Init,
			&componentsv1.OutputBindingInitRequest{Metadata: settings})
		return err
	})
	if err != nil {
		return err
	}
	b.input, b.output = wanted(s, "InputBinding", "input"), wanted(s, "OutputBinding", "output")
	if !b.output {
		return nil
	}
	listed, err := callIn(ctx, s, componentsv1.NewOutputBindingClient, componentsv1.OutputBindingClient.ListOperations, new(componentsv1.ListOperationsRequest))
	for _, o := range listed.GetOperations() {
		b.operations = append(b.operations, contrib.OperationKind(o))
	}
	return err
}

// Directions implements binding.Undecided.
func (b *connector) Directions() (input contrib.InputBinding, output contrib.OutputBinding) {
	if b.input {
		input = b
	}
	if b.output {
		output = b
	}
	return input, output
}

// GetComponentMetadata implements contrib.InputBinding. Only the component knows its settings.
func (*connector) GetComponentMetadata() metadata.MetadataMap { return nil }

// Operations implements contrib.OutputBinding.
func (b *connector) Operations() []contrib.OperationKind { return b.operations }

// Invoke implements contrib.OutputBinding.
func (b *connector) Invoke(ctx context.Context, r *contrib.InvokeRequest) (*contrib.InvokeResponse, error) {
	got, err := call(ctx, b.link, componentsv1.NewOutputBindingClient, componentsv1.OutputBindingClient.Invoke,
		&componentsv1.InvokeRequest{Data: r.Data, Metadata: r.Metadata, Operation: string(r.Operation)})
	if err != nil {
		return nil, err
	}
	return &contrib.InvokeResponse{Data: got.GetData(), Metadata: got.GetMetadata(), ContentType: protofield.Optional(got.GetContentType())}, nil
}

// UsesAnswers implements binding.Answered.
func (*connector) UsesAnswers() {}

// Read implements contrib.InputBinding.
func (b *connector) Read(ctx context.Context, handler contrib.Handler) error {
	start := func(ctx context.Context, s *session) (bidi[componentsv1.ReadRequest, componentsv1.ReadResponse], error) {
		return componentsv1.NewInputBindingClient(s).Read(ctx)
	}
	return receive(ctx, b.link, start, func(streamCtx context.Context, event *componentsv1.ReadResponse) *componentsv1.ReadRequest {
		response, err := handler(streamCtx, &contrib.ReadResponse{Data: event.GetData(), Metadata: event.GetMetadata(), ContentType: protofield.Optional(event.GetContentType())})
		if handedBack(ctx, err) {
			return nil
		}
		done := &componentsv1.ReadRequest{MessageId: event.GetMessageId(), ResponseData: response}
		if err != nil {
			done.ResponseError = &componentsv1.AckResponseError{Message: strings.ToValidUTF8(err.Error(), "\uFFFD")} // gRPC sends no other text
		}
		return done
	})
}
