package state

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/cli/client/sidecars"
	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestReplicasMustAgreeBeforeReencryption(t *testing.T) {
	replicas := sidecars.Set{{Host: sidecars.Host{Name: "shop-1"}}, {Host: sidecars.Host{Name: "shop-2"}}}
	report := func(key, actors string) []stateapi.StoreKeys {
		return []stateapi.StoreKeys{{Name: "s", Actors: actors, Keys: []stateapi.KeyUsage{{ID: key}}}}
	}
	first := report("aa", stateapi.ActorsOn)
	assert.NoError(t, checkAgreement("s", replicas, [][]stateapi.StoreKeys{first, first}))
	for want, second := range map[string][]stateapi.StoreKeys{
		"shop-2 (primary key bb,":                          report("bb", stateapi.ActorsOn),
		"shop-2 (primary key aa, encryptActorState false)": report("aa", stateapi.ActorsOff),
		"shop-2 is too old":                                report("aa", ""),
		"shop-2 (no key":                                   nil,
	} {
		assert.ErrorContains(t, checkAgreement("s", replicas, [][]stateapi.StoreKeys{first, second}), want)
	}
}
