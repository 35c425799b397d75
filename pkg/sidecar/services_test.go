package sidecar

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/resource/sidecaroption"
)

func TestAddressesOfServices(t *testing.T) {
	const dns = "DAPR_SCHEDULER_HOST_ADDRESS_DNS_A"
	for _, tt := range []struct {
		args                 string
		env                  []string
		placement, scheduler []string
		whyNoScheduler       string
	}{
		{whyNoScheduler: `start the app with "dapr run", or give daprd --scheduler-host-address`},
		{env: []string{localservice.FolderEnv, "/local"}},
		{args: `--scheduler-host-address=""`, env: []string{localservice.FolderEnv, "/local", dns, "a:1"}, whyNoScheduler: "--scheduler-host-address is empty"},
		{args: "--scheduler-host-address=''", whyNoScheduler: "--scheduler-host-address is empty"},
		{env: []string{dns, "a:1"}, scheduler: []string{"a:1"}},
		{
			args:      "--placement-host-address p,dns:///q:1,::1 --scheduler-host-address s,t:2 --scheduler-host-address u:3 --actors-service placement:x:1",
			placement: []string{"p:50005", "q:1", "[::1]:50005"}, scheduler: []string{"s:50006", "t:2", "u:3"},
		},
		{args: "--actors-service placement:x:1 --reminders-service scheduler:y:2", placement: []string{"x:1"}, scheduler: []string{"y:2"}},
	} {
		o, err := ParseOptions(strings.Fields("--app-id a "+tt.args), env(tt.env...))
		require.NoError(t, err, tt.args)
		require.Equal(t, tt.placement, o.PlacementAddresses, tt.args)
		require.Equal(t, tt.scheduler, o.SchedulerAddresses, tt.args)
		require.Equal(t, tt.whyNoScheduler == "", o.whyNoScheduler() == "", tt.args)
		require.Contains(t, o.whyNoScheduler(), tt.whyNoScheduler, tt.args)
	}
	for _, flag := range []string{"--scheduler-job-streams=0", "--scheduler-job-streams=101", "--actors-disseminate-timeout=0s"} {
		o, err := ParseOptions([]string{"--app-id", "a", flag}, env())
		require.NoError(t, err)
		require.Len(t, o.Warnings, 1)
		require.Contains(t, o.Warnings[0], strings.Replace(flag, "=", " ", 1)+" has no effect")
		require.Equal(t, 3, o.SchedulerStreams)
		require.Equal(t, sidecaroption.DefaultDisseminateTimeout, o.DisseminateTimeout)
	}
}

func TestOneNameStandsForAllReplicas(t *testing.T) {
	lookup := func(_ context.Context, host string) ([]string, error) {
		if host != "headless" {
			return nil, errors.New("no such host")
		}
		return []string{"10.0.0.2", "10.0.0.1"}, nil
	}
	all, err := replicas(t.Context(), []string{"headless:5", "localhost:6", "gone:7"}, lookup)
	require.NoError(t, err)
	require.Equal(t, []string{"10.0.0.1:5", "10.0.0.2:5", "localhost:6"}, all)
	_, err = replicas(t.Context(), []string{"gone:7"}, lookup)
	require.EqualError(t, err, "--placement-host-address: no such host")
}
