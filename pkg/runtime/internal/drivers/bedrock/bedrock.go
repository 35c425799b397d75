// Package bedrock wraps the component library's driver of conversation.aws.bedrock, which would ignore the max_tokens
// of a request.
package bedrock

import (
	"context"

	"github.com/dapr/components-contrib/conversation"
	library "github.com/dapr/components-contrib/conversation/aws/bedrock"
	"github.com/dapr/kit/logger"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/runtime/internal/driversupport/tokenlimit"
)

type driver struct{ *library.AWSBedrock }

// New returns the driver.
func New(l logger.Logger) conversation.Conversation {
	return driver{library.NewAWSBedrock(l).(*library.AWSBedrock)}
}

// Init implements conversation.Conversation.
func (d driver) Init(ctx context.Context, m conversation.Metadata) error {
	if err := d.AWSBedrock.Init(ctx, m); err != nil {
		return err
	}
	d.Model = limited{d.Model}
	return nil
}

type limited struct{ llms.Model }

// GenerateContent implements llms.Model.
func (m limited) GenerateContent(ctx context.Context, messages []llms.MessageContent, options ...llms.CallOption) (*llms.ContentResponse, error) {
	if limit := tokenlimit.Of(ctx); limit > 0 {
		options = append(options, llms.WithMaxTokens(limit))
	}
	return m.Model.GenerateContent(ctx, messages, options...)
}
