package sidecarapi

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/instances"
)

func TestChoose(t *testing.T) {
	running := []instances.Instance{
		{AppID: "shop", PID: 1}, {AppID: "shop", Namespace: "default", PID: 2}, {AppID: "shop", Namespace: "north", PID: 3},
		{AppID: "mail", Namespace: "north", PID: 4}, {AppID: "cart", Namespace: "north", PID: 5}, {AppID: "cart", Namespace: "south", PID: 6},
	}
	for _, tt := range []struct {
		app       string
		namespace Namespace
		want      []int
		problem   string
	}{
		{app: "shop", want: []int{1, 2}},
		{app: "shop", namespace: Namespace{Name: "north"}, want: []int{3}},
		{app: "shop", namespace: Namespace{Name: "north", Only: true}, want: []int{3}},
		{app: "mail", want: []int{4}},
		{app: "mail", namespace: Namespace{Name: "dapr-system"}, want: []int{4}},
		{app: "mail", namespace: Namespace{Name: "default", Only: true}, problem: "app ID mail not found in the namespace default; it runs in north"},
		{app: "cart", problem: "the app cart runs in several namespaces: choose one of north, south with --namespace"},
		{app: "shops", problem: "app ID shops not found; did you mean shop?"},
	} {
		found, err := tt.namespace.Choose(running, tt.app)
		var pids []int
		for _, i := range found {
			pids = append(pids, i.PID)
		}
		assert.Equal(t, tt.want, pids, tt)
		if tt.problem != "" {
			assert.EqualError(t, err, tt.problem)
		}
	}
}
