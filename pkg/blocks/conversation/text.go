package conversation

import (
	"context"

	runtimev1 "github.com/dapr/dapr/pkg/proto/runtime/v1"
)

// ConverseText is Converse for the first version of the API, whose messages are only text.
func (b *Block) ConverseText(ctx context.Context, in *runtimev1.ConversationRequest) (*runtimev1.ConversationResponse, error) {
	full := &runtimev1.ConversationRequestAlpha2{
		Name: in.GetName(), ContextId: in.ContextID, Parameters: in.GetParameters(), Metadata: in.GetMetadata(),
		ScrubPii: in.ScrubPII, Temperature: in.Temperature,
	}
	for _, input := range in.GetInputs() {
		full.Inputs = append(full.Inputs, &runtimev1.ConversationInputAlpha2{
			Messages: []*runtimev1.ConversationMessage{textMessage(input.GetRole(), input.GetContent())},
			ScrubPii: input.ScrubPII,
		})
	}
	response, err := b.Converse(ctx, full)
	if err != nil {
		return nil, err
	}
	out := &runtimev1.ConversationResponse{ContextID: response.ContextId}
	for _, output := range response.GetOutputs() {
		text := ""
		if choices := output.GetChoices(); len(choices) > 0 {
			text = choices[0].GetMessage().GetContent()
		}
		out.Outputs = append(out.Outputs, &runtimev1.ConversationResult{Result: text, Parameters: in.GetParameters()})
	}
	return out, nil
}

// textMessage returns a message of the user, unless the role is known.
func textMessage(role, text string) *runtimev1.ConversationMessage {
	content := []*runtimev1.ConversationMessageContent{{Text: text}}
	switch role {
	case "system", "developer":
		return &runtimev1.ConversationMessage{MessageTypes: &runtimev1.ConversationMessage_OfSystem{
			OfSystem: &runtimev1.ConversationMessageOfSystem{Content: content},
		}}
	case "assistant", "ai":
		return &runtimev1.ConversationMessage{MessageTypes: &runtimev1.ConversationMessage_OfAssistant{
			OfAssistant: &runtimev1.ConversationMessageOfAssistant{Content: content},
		}}
	}
	return &runtimev1.ConversationMessage{MessageTypes: &runtimev1.ConversationMessage_OfUser{
		OfUser: &runtimev1.ConversationMessageOfUser{Content: content},
	}}
}
