package sidecarapi

import (
	"cmp"
	"context"
	"net/http"
)

// Metadata is a part of what a sidecar says about itself. It leaves out everything that could hold a secret: the
// settings of subscriptions, and the extended metadata with the app's command line.
type Metadata struct {
	// Version is the release of the sidecar's program, not of the protocol.
	Version string `json:"runtimeVersion"`
	// DaprVersion is the release of Dapr that the sidecar is, or implements.
	DaprVersion string `json:"-"`
	// AppHost is the host name or IP address at which the sidecar calls its app.
	AppHost    string `json:"-"`
	Components []struct {
		Name, Type string
	}
	Subscriptions []struct {
		Pubsub          string `json:"pubsubname"`
		Topic           string
		DeadLetterTopic string
		Rules           []struct{ Match, Path string }
	}
	App    struct{ Protocol string } `json:"appConnectionProperties"`
	Actors struct {
		Status    string `json:"runtimeStatus"`
		Placement string
		Hosted    []struct{ Type string } `json:"activeActors"`
	} `json:"actorRuntime"`
	Scheduler struct {
		Connected []string `json:"connected_addresses"`
	}
	Workflows     struct{ ConnectedWorkers int }
	HTTPEndpoints []struct{ Name string } `json:"httpEndpoints"`
}

// Metadata returns what the sidecar has loaded.
func (c Client) Metadata(ctx context.Context) (Metadata, error) {
	var m struct {
		Metadata
		Extended   map[string]string
		Connection struct{ Protocol, ChannelAddress string } `json:"appConnectionProperties"`
	}
	_, err := c.call(ctx, request{method: http.MethodGet, path: "/v1.0/metadata", group: "metadata"}, &m)
	m.App.Protocol, m.AppHost = m.Connection.Protocol, m.Connection.ChannelAddress
	m.DaprVersion = m.Version
	// Dapr's sidecars and our first ones lack the entry. Their runtimeVersion is the program's.
	m.Version = cmp.Or(m.Extended["implementationVersion"], m.Version)
	return m.Metadata, err
}
