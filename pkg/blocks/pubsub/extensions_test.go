package pubsub

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/resource/catalog"
	"github.com/hyperdapr/dapr/pkg/resource/nearmiss"
	"github.com/hyperdapr/dapr/pkg/resource/resourcecheck"
)

func TestEveryMetadataKeyIsDaprsOrAnExtension(t *testing.T) {
	ofDapr := []string{"rawPayload", "isRawPayload", "ttlInSeconds", "partitionKey"}
	for place, names := range map[catalog.Place]nearmiss.Names{catalog.InSubscription: resourcecheck.SubscriptionKeys, catalog.InRequest: publishMetadata} {
		for _, name := range slices.Concat(names.Exact, names.AnyCase) {
			isDaprs := slices.Contains(ofDapr, name) || strings.HasPrefix(name, "cloudevent.")
			isListed := slices.ContainsFunc(catalog.Extensions(), func(e catalog.Extension) bool { return e.Covers(place, "", name) })
			assert.NotEqual(t, isDaprs, isListed, "%s in %s must be either Dapr's or in pkg/resource/catalog/extensiontable.go", name, names.Of)
		}
	}
}
