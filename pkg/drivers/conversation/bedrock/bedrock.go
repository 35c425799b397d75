// Package bedrock wraps the component library's driver of conversation.aws.bedrock, which would ignore the max_tokens
// of a request, and send text blocks that the models refuse.
package bedrock

import (
	"context"
	"slices"
	"strings"

	"github.com/dapr/components-contrib/conversation"
	library "github.com/dapr/components-contrib/conversation/aws/bedrock"
	"github.com/dapr/kit/logger"
	"github.com/tmc/langchaingo/llms"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation/modelapi"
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
	d.Model = corrected{d.Model}
	return nil
}

type corrected struct{ llms.Model }

// GenerateContent implements llms.Model.
func (m corrected) GenerateContent(ctx context.Context, messages []llms.MessageContent, options ...llms.CallOption) (*llms.ContentResponse, error) {
	if limit := modelapi.TokenLimit(ctx); limit > 0 {
		options = append(options, llms.WithMaxTokens(limit))
	}
	return m.Model.GenerateContent(ctx, withoutBlankTexts(messages), options...)
}

// withoutBlankTexts returns a copy of the messages. The library leaves out a message that then has no parts.
func withoutBlankTexts(messages []llms.MessageContent) []llms.MessageContent {
	messages = slices.Clone(messages)
	for i, m := range messages {
		messages[i].Parts = slices.DeleteFunc(slices.Clone(m.Parts), func(part llms.ContentPart) bool {
			text, isText := part.(llms.TextContent)
			return isText && strings.TrimSpace(text.Text) == ""
		})
	}
	return messages
}
