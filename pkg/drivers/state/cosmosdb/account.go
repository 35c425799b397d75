package cosmosdb

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/runtime"
	"github.com/Azure/azure-sdk-for-go/sdk/data/azcosmos"
)

// This file finds the settings of the container and the account that keep the store from doing what it promises.

const (
	// rereadAfter is how often the container is read while a setting is wrong. The client reads the account as often,
	// during a request. The service limits such reads for the whole account.
	rereadAfter = 5 * time.Minute
	// rereadTimeout is short, because the sidecar's report of its symptoms waits for the read.
	rereadTimeout = 2 * time.Second
)

// account is a policy that keeps the properties of the account when the client reads them, because it does not export them.
type account struct {
	latest atomic.Pointer[accountResponse] // nil before the first request
}

type accountResponse struct {
	Regions []struct{} `json:"readableLocations"`
	Policy  struct {
		Level azcosmos.ConsistencyLevel `json:"defaultConsistencyLevel"`
	} `json:"userConsistencyPolicy"`
}

// Do implements policy.Policy.
func (a *account) Do(r *policy.Request) (*http.Response, error) {
	response, err := r.Next()
	if err != nil || response.StatusCode != http.StatusOK || strings.Trim(r.Raw().URL.Path, "/") != "" {
		return response, err
	}
	var properties accountResponse
	if body, err := runtime.Payload(response); err == nil && json.Unmarshal(body, &properties) == nil { // otherwise the client fails too
		a.latest.Store(&properties)
	}
	return response, nil
}

// weakness describes a consistency level with which a read can miss the last write. It returns "" for the others.
func (a *account) weakness() string {
	properties := a.latest.Load()
	if properties == nil {
		return ""
	}
	switch level := properties.Policy.Level; {
	case level == "", level == azcosmos.ConsistencyLevelStrong:
		return ""
	case level != azcosmos.ConsistencyLevelBoundedStaleness:
		return string(level)
	case len(properties.Regions) > 1:
		return "Bounded Staleness in several regions"
	}
	return ""
}

// readContainer notes whether the service deletes expired values.
func (s *store) readContainer(ctx context.Context) error {
	s.readAt.Store(new(time.Now()))
	response, err := s.container.Read(ctx, nil)
	if err != nil {
		return err
	}
	s.keepsExpired.Store(response.ContainerProperties.DefaultTimeToLive == nil)
	s.defaultTTL.Store(response.ContainerProperties.DefaultTimeToLive)
	return nil
}

// SettingsWithoutEffect tells the building block what the container and the account lack, by the name of the feature
// that needs it. It calls the service only while something is wrong.
func (s *store) SettingsWithoutEffect(ctx context.Context, forActors bool) map[string]string {
	if found := s.shortcomings(forActors); len(found) == 0 || time.Since(*s.readAt.Load()) < rereadAfter {
		return found
	}
	ctx, cancel := context.WithTimeout(ctx, rereadTimeout)
	defer cancel()
	_ = s.readContainer(ctx) // the last result stands
	return s.shortcomings(forActors)
}

func (s *store) shortcomings(forActors bool) map[string]string {
	found := make(map[string]string)
	if s.keepsExpired.Load() {
		found["the deletion of expired values"] = "the Cosmos DB container has no time to live, so values with ttlInSeconds stay in it, although reads skip them. " +
			`Set the container's Time to Live to "On (no default)", as with "az cosmosdb sql container update --ttl=-1"`
	}
	if level := s.account.weakness(); forActors && level != "" {
		found["strong consistency"] = "the Cosmos DB account has the consistency level " + level + ", so actors and workflows can read outdated state. " +
			`Set its default consistency to Strong, as with "az cosmosdb update --default-consistency-level Strong", or to Bounded Staleness in one region`
	}
	return found
}
