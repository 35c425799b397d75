package envelope

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/topicapi"
)

func TestAnOriginWithoutAResponseOpens(t *testing.T) {
	stored := `{"version":1,"appId":"a","consumer":"a","subscribed":"t","topic":"t","reason":"POST /t responded with 500"}`
	origin := OriginOf(map[string]string{OriginKey: stored}).Describe()
	require.Equal(t, topicapi.Origin{AppID: "a", Topic: "t", Reason: "POST /t responded with 500"}, origin)
	require.Equal(t, origin.Reason, origin.Summary())
}
