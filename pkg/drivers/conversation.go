package drivers

import (
	"strings"

	"github.com/dapr/components-contrib/conversation/echo"

	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/anthropic"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/openai"
)

func init() {
	r := &conversation.Drivers
	r.Register("conversation.anthropic", anthropic.New)
	r.Register("conversation.deepseek", openai.DeepSeek.New)
	r.Register("conversation.echo", Library(echo.NewEcho))
	r.Register("conversation.googleai", openai.GoogleAI.New)
	r.Register("conversation.huggingface", openai.HuggingFace.New)
	r.Register("conversation.mistral", openai.Mistral.New)
	r.Register("conversation.ollama", openai.Ollama.New)
	r.Register("conversation.openai", openai.OpenAI.New)
	for _, name := range r.Types() { // all are local or use net/http
		r.ObeyContext(strings.TrimSuffix(name, "/v1"))
	}
}
