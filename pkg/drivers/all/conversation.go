package all

import (
	"github.com/hyperdapr/dapr/pkg/blocks/conversation"
	"github.com/hyperdapr/dapr/pkg/drivers"
	"github.com/hyperdapr/dapr/pkg/drivers/conversation/bedrock"
)

func init() {
	conversation.Drivers.Register("conversation.aws.bedrock", drivers.Library(bedrock.New))
}
