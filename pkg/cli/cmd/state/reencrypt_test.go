package state

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi/keyusage"
)

func TestReplicasMustAgreeBeforeReencryption(t *testing.T) {
	replicas := sidecars.Set{{Host: sidecars.Host{Name: "shop-1"}}, {Host: sidecars.Host{Name: "shop-2"}}}
	report := func(key, actors string) []keyusage.Store {
		return []keyusage.Store{{Name: "s", Actors: actors, Keys: []keyusage.Key{{ID: key}}}}
	}
	first := report("aa", keyusage.ActorsOn)
	assert.NoError(t, checkAgreement("s", replicas, [][]keyusage.Store{first, first}))
	for want, second := range map[string][]keyusage.Store{
		"shop-2 (primary key bb,":                          report("bb", keyusage.ActorsOn),
		"shop-2 (primary key aa, encryptActorState false)": report("aa", keyusage.ActorsOff),
		"shop-2 is too old":                                report("aa", ""),
		"shop-2 (no key":                                   nil,
	} {
		assert.ErrorContains(t, checkAgreement("s", replicas, [][]keyusage.Store{first, second}), want)
	}
}
