package scaledtozero_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/scaledtozero"
	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

var now = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

type listed struct {
	schedulerapi.DemandServer
	apps []schedulerapi.AppDemand
}

func (l listed) List(context.Context, string) ([]schedulerapi.AppDemand, error) { return l.apps, nil }

// schedulerOf returns a scheduler that lists the apps. Without any, it is one of an earlier release.
func schedulerOf(t *testing.T, apps ...schedulerapi.AppDemand) scaledtozero.Scheduler {
	t.Helper()
	server := grpc.NewServer()
	if len(apps) > 0 {
		schedulerapi.RegisterDemand(server, listed{apps: apps})
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	return func(context.Context) (*grpc.ClientConn, func(), error) {
		conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		return conn, func() { conn.Close() }, err
	}
}

func TestAddDemand(t *testing.T) {
	apps := []scaledtozero.App{{Namespace: "shop", ID: "mail"}, {Namespace: "night", ID: "mail"}}
	require.ErrorContains(t, scaledtozero.AddDemand(t.Context(), apps, "", schedulerOf(t)), "too old")
	assert.Nil(t, apps[0].Demand)

	mail := schedulerapi.AppDemand{Namespace: "shop", AppID: "mail", Waiting: 2, Held: 3, Since: now, NextDue: now.Add(time.Hour), Watched: true}
	require.NoError(t, scaledtozero.AddDemand(t.Context(), apps, "", schedulerOf(t, mail)))
	assert.Equal(t, &scaledtozero.Demand{Due: 2, Held: 3, Since: now, NextDue: now.Add(time.Hour), Watched: true}, apps[0].Demand)
	assert.Equal(t, &scaledtozero.Demand{}, apps[1].Demand)
}

func TestDescribeAndStuck(t *testing.T) {
	for want, tt := range map[string]struct {
		demand *scaledtozero.Demand
		stuck  bool
	}{
		"unknown":                      {nil, false},
		"none":                         {&scaledtozero.Demand{}, false},
		"next job in 7d":               {&scaledtozero.Demand{NextDue: now.Add(7 * 24 * time.Hour)}, false},
		"next job in 0s":               {&scaledtozero.Demand{NextDue: now.Add(-time.Minute)}, false}, // the clocks differ
		"1 job due, waiting for 5s":    {&scaledtozero.Demand{Due: 1, Since: now.Add(-5 * time.Second), NextDue: now.Add(time.Hour)}, false},
		"2 calls held, waiting for 3m": {&scaledtozero.Demand{Held: 2, Since: now.Add(-3 * time.Minute)}, true},
	} {
		assert.Equal(t, want, tt.demand.Describe(now))
		assert.Equal(t, tt.stuck, tt.demand.Stuck(now), want)
	}
}
