package doctor

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

func TestWhetherAKeyIsNeeded(t *testing.T) {
	primary, old := stateapi.KeyUsage{ID: "aa", Setting: "primaryEncryptionKey", Rows: 2}, stateapi.KeyUsage{ID: "bb", Setting: "key 1 of oldEncryptionKeys"}
	needed, missing := old, stateapi.KeyUsage{ID: "cc", Rows: 3, Example: "shop||Cart||1||items"}
	needed.Rows, needed.Example = 1, "shop||cart"
	const writes = "ok: the store s of shop writes with the key with the ID aa, which encrypts 2 rows"
	for name, tt := range map[string]struct {
		other    stateapi.KeyUsage
		count    stateapi.KeyCount
		replicas [][]stateapi.StoreKeys
		want     []string
	}{
		"unused": {other: old, count: stateapi.KeyCount{Complete: true}, want: []string{"info: no row in the store s of shop needs key 1 of oldEncryptionKeys (ID bb)", writes}},
		"needed": {other: needed, count: stateapi.KeyCount{Complete: true, Clear: 4}, want: []string{
			"info: the store s of shop still needs key 1 of oldEncryptionKeys (ID bb) for 1 row, such as shop||cart",
			"info: the store s of shop has 4 rows of actors or workflows in clear text", writes,
		}},
		"missing": {other: missing, count: stateapi.KeyCount{Complete: true}, want: []string{
			"error: the store s of shop lacks the key with the ID cc for 3 rows, such as shop||Cart||1||items", writes,
		}},
		"unfinished": {other: old, count: stateapi.KeyCount{Rows: 7}, want: []string{"info: it is not yet known which keys the store s of shop needs: its sidecar has read 7 rows, and goes on"}},
		"no list":    {other: old, count: stateapi.KeyCount{Error: "no list"}, want: []string{"warning: it is unknown which keys the store s of shop needs: no list"}},
		"the primary key twice": {other: stateapi.KeyUsage{ID: "aa", Setting: old.Setting}, count: stateapi.KeyCount{Complete: true}, want: []string{
			"info: in the store s of shop, key 1 of oldEncryptionKeys is the same key as primaryEncryptionKey (ID aa)", writes,
		}},
		"a silent replica hides no unreadable value": {
			other: old, replicas: [][]stateapi.StoreKeys{nil},
			count: stateapi.KeyCount{Complete: true, Unreadable: stateapi.LeftRow{Rows: 2, Example: "shop||a"}, Unencrypted: stateapi.LeftRow{Rows: 1, Example: "shop||b"}},
			want: []string{
				"info: not all replicas report a key for the store s of shop",
				"error: the store s of shop has 2 rows that none of its keys decrypts, such as shop||a",
				"error: the store s of shop has 1 value from before it had a key, such as shop||b",
			},
		},
		"a replica has no key": {
			other: old, count: stateapi.KeyCount{Complete: true}, replicas: [][]stateapi.StoreKeys{{}},
			want: []string{"warning: not all replicas report a key for the store s of shop"},
		},
		"a replica lags": {
			other: old, count: stateapi.KeyCount{Complete: true}, replicas: [][]stateapi.StoreKeys{{{Name: "s", Keys: []stateapi.KeyUsage{old}}}},
			want: []string{"warning: the replicas write to the store s of shop with different keys"},
		},
	} {
		var got []string
		for _, f := range keyFindings("shop", stateapi.StoreKeys{Name: "s", Keys: []stateapi.KeyUsage{primary, tt.other}, Count: &tt.count}, tt.replicas) {
			got = append(got, string(f.Level)+": "+f.Found)
		}
		assert.Equal(t, tt.want, got, name)
	}
}
