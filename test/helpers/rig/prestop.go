package rig

import (
	"crypto/rand"
	"slices"
	"strings"

	"github.com/stretchr/testify/require"
)

// The sidecars and their hooks agree on these names in every release.
const preStopVariable, preStopFlag = "DAPR_PRE_STOP_SOCKET", "--pre-stop"

// WithPreStop returns the settings of a sidecar that has a preStop hook, as a native one in a pod does. It needs Linux.
func WithPreStop(g Given) Given {
	g.Env = append(slices.Clip(g.Env), preStopVariable+"=@dapr-test-"+rand.Text())
	return g
}

// PreStop runs the hook of a sidecar with its variables, as the kubelet does.
func (s *Sidecar) PreStop() {
	s.T.Helper()
	hook := s.StartPreStop()
	require.Zero(s.T, hook.Wait(), hook.Log())
}

// StartPreStop starts the hook, with variables that replace those of the sidecar.
func (s *Sidecar) StartPreStop(env ...string) *Process {
	s.T.Helper()
	own := slices.DeleteFunc(slices.Clone(s.Cmd.Env), func(v string) bool { return !strings.HasPrefix(v, "DAPR_") })
	return Spawn(s.T, s.Home, "daprd", []string{preStopFlag}, append(own, env...))
}
