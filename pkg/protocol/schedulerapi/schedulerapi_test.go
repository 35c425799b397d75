package schedulerapi_test

import (
	"encoding/json"
	"strings"
	"testing"

	schedulerv1 "github.com/dapr/dapr/pkg/proto/scheduler/v1"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/schedulerapi"
)

func TestKeysAreDaprs(t *testing.T) {
	assert.Equal(t, "app||prod||shop||a|b", schedulerapi.Key{Namespace: "prod", AppID: "shop", Name: "a|b"}.String())
	assert.Equal(t, "actorreminder||prod||Cart||7::1||expire",
		schedulerapi.Key{Namespace: "prod", AppID: "shop", ActorType: "Cart", ActorID: "7::1", Name: "expire"}.String())
}

func TestValidate(t *testing.T) {
	job := func(name string) schedulerapi.Key { return schedulerapi.Key{Namespace: "n", AppID: "a", Name: name} }
	room := schedulerapi.MaxKeyLength - len(job("").String())
	for _, name := range []string{"a b", "a||b", "a@b:c", "...", strings.Repeat("ä", room)} {
		assert.NoError(t, job(name).Validate(), name)
	}
	for _, name := range []string{"", ".", "..", "a/b", `a\b`, "a#", "a?", "a\n", "\xff", strings.Repeat("a", room+1)} {
		assert.Error(t, job(name).Validate(), name)
	}
	for want, key := range map[string]schedulerapi.Key{
		"namespace":  {AppID: "a", Name: "x"},
		"app id":     {Namespace: "n", Name: "x"},
		"actor id":   {Namespace: "n", ActorType: "T", Name: "x"},
		"actor type": {Namespace: "n", AppID: "a", ActorID: "1", Name: "x"},
		"control":    {Namespace: "n", ActorType: "T", ActorID: "\x00", Name: "x"},
	} {
		assert.ErrorContains(t, key.Validate(), want)
	}
}

func TestTheIDOfAnInstanceHasALimitOfItsOwn(t *testing.T) {
	for _, kind := range []string{"workflow", "retentioner"} {
		key := schedulerapi.Key{Namespace: "n", ActorType: "dapr.internal.n.a." + kind, ActorID: strings.Repeat("x|", 1024), Name: "x"}
		require.NoError(t, key.Validate())
		key.ActorID += "x"
		require.ErrorContains(t, key.Validate(), "use a shorter name or id")
	}
	require.Error(t, schedulerapi.Key{Namespace: "n", ActorType: "Cart", ActorID: strings.Repeat("x", 512), Name: "x"}.Validate())
}

func FuzzKey(f *testing.F) {
	f.Add("default", "Cart", "a|", "|b")
	f.Add(`\7c`, "a||b", `\5c7c`, "||")
	f.Fuzz(func(t *testing.T, namespace, owner, id, name string) {
		keys := []schedulerapi.Key{{Namespace: namespace, AppID: owner, Name: name}}
		if owner != "" {
			keys = append(keys, schedulerapi.Key{Namespace: namespace, ActorType: owner, ActorID: id, Name: name})
		}
		for _, key := range keys {
			parsed, err := schedulerapi.ParseKey(key.String())
			require.NoError(t, err)
			require.Equal(t, key, parsed)
			require.Equal(t, key, schedulerapi.KeyOf(name, key.Metadata()))
		}
	})
}

func TestCollapseTravelsWithTheJob(t *testing.T) {
	job := &schedulerv1.Job{Schedule: new("@daily")}
	assert.False(t, schedulerapi.Collapses(job))
	assert.False(t, schedulerapi.Collapses(nil))
	schedulerapi.SetCollapse(job)
	text, err := json.Marshal(schedulerapi.Record{Job: job, Count: 2})
	require.NoError(t, err)
	var r schedulerapi.Record
	require.NoError(t, json.Unmarshal(text, &r))
	assert.True(t, schedulerapi.Collapses(r.Job))
	assert.True(t, proto.Equal(job, r.Job))
	assert.EqualValues(t, 2, r.Count)
}
