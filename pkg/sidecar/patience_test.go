package sidecar

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/joinapi"
)

func TestOnlyASidecarInAJobWaitsForAProxy(t *testing.T) {
	for name, c := range map[string]struct {
		options  Options
		joinMode string
		waits    bool
	}{
		"an app's pod":           {options: Options{Mode: ModeKubernetes}, joinMode: joinapi.ModeDeployed},
		"a transfer":             {options: Options{Mode: ModeKubernetes, transfer: true}, waits: true},
		"the holder of a join":   {options: Options{Mode: ModeKubernetes}, joinMode: joinapi.ModeHolder, waits: true},
		"a self-hosted transfer": {options: Options{Mode: ModeStandalone, transfer: true}},
	} {
		s := &Sidecar{o: &c.options, lookupEnv: func(name string) (string, bool) { return c.joinMode, name == joinapi.Variable }}
		assert.Equal(t, c.waits, s.startPatience() > 0, name)
	}
}
