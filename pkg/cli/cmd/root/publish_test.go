package root

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheOnlyPubSubNeedsNoName(t *testing.T) {
	const bus = `,{"name": "bus", "type": "pubsub.redis"}`
	for components, want := range map[string]string{
		"":  "has no pub/sub component",
		bus: "published successfully|appear here",
		bus + `,{"name": "pubsub", "type": "pubsub.kafka"}`: "choose one of bus, pubsub with --pubsub",
	} {
		p := newPerson(t)
		withSidecar(t, p, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/v1.0/metadata" {
				fmt.Fprintf(w, `{"components": [{"name": "store", "type": "state.redis"}%s]}`, components)
			} else {
				assert.Regexp(t, "/bus/orders$", r.URL.Path)
			}
		})
		for _, command := range []string{"publish", "subscribe"} {
			assert.Regexp(t, want, p.types(command, "-a", "shop", "-t", "orders"))
		}
	}
}
