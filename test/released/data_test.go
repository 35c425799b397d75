//go:build linux

package released

import (
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
)

func TestStoredDataOpensWhole(t *testing.T) {
	t.Parallel()
	if *record != "" {
		writeData(t)
	}
	eachFixture(t, homeFixture, checkData)
}

func checkData(m *machine) {
	t := m.t
	var n noted
	require.NoError(t, json.Unmarshal([]byte(m.read("noted.json")), &n))
	config, anchors := m.read(".dapr/config.yaml"), m.read(".dapr/data/local/authority/ca.crt")

	m.output("dapr", "init")
	require.Equal(t, config, m.read(".dapr/config.yaml"), "the user has changed it")
	for start := range 3 {
		t.Logf("start %d", start+1)
		shopApp, auditApp := newSubscriber(t, "", append(slices.Clone(topics), outboxTopic)...), newSubscriber(t, "", topics[0])
		shop, audit := m.run("shop", "--app-port", shopApp.port), m.run("Audit_2", "--app-port", auditApp.port)
		checkState(shop, n, start)

		// Events that are repeated by mistake would come before the new ones.
		forShop := shop.publish(append(slices.Clone(topics), outboxTopic), fmt.Sprint("new ", start))
		forAudit := []string{forShop[0]}
		if start == 0 {
			forShop = slices.Concat(forShop, events(topics, "3 fails", "5", "6"), events([]topic{outboxTopic}, "committed"))
			forAudit = slices.Concat(forAudit, events(topics[:1], "2", "3 fails", "4", "5", "6"))
		}
		shopApp.await(t, forShop...)
		auditApp.await(t, forAudit...)
		assert.Subset(t, m.spans(), n.Spans)
		m.checkAuthority(anchors)
		shop.stop()
		audit.stop()
		assert.ElementsMatch(t, forShop, shopApp.events())
		assert.ElementsMatch(t, forAudit, auditApp.events())
		m.stopService()
	}

	till := m.run("till", m.mtlsFlags(anchors)...)
	assert.Equal(t, `"of the till"`, till.call(http.MethodGet, "/v1.0/state/statestore/cart", "").body)
	assert.Equal(t, values["cart"], till.call(http.MethodGet, "/v1.0/state/noprefix/cart", "").body)
	assert.Equal(t, values["cart"], till.call(http.MethodGet, "/v1.0/state/byname/cart", "").body)
	assert.Empty(t, till.call(http.MethodGet, "/v1.0/state/redis/cart", "").body)
	till.stop()
	assert.Equal(t, "== APP == hello\n", m.output("dapr", "logs", "greeter"))

	// The inventory still tells the files of "dapr init" from those of the user.
	m.output("dapr", "uninstall")
	for _, name := range []string{"pubsub.yaml", "statestore.yaml", "binarystore.yaml.dapr-default", "searchstore.yaml.dapr-default", "vectorstore.yaml.dapr-default"} {
		assert.NoFileExists(t, m.path(".dapr/components/"+name))
	}
	for _, name := range []string{"config.yaml", "components/redis.yaml", "data/statestore.db"} {
		assert.FileExists(t, m.path(".dapr/"+name))
	}
}

// checkState reads all values. At each start, it also changes one, with the etag that the released
// programs gave.
func checkState(s *sidecar, n noted, start int) {
	t, changed := s.t, []string{"cart", "Cart", "number"}
	for _, store := range stores {
		path := "/v1.0/state/" + store
		for _, key := range slices.Sorted(maps.Keys(values)) {
			got, want := s.call(http.MethodGet, path+"/"+key, ""), n.State[store+"/"+key]
			assert.Equal(t, values[key], got.body, "%s/%s", store, key)
			if slices.Contains(changed[:start], key) {
				assert.NotEqual(t, want.ETag, stateOf(got).ETag, "%s/%s was saved again", store, key)
			} else {
				assert.Equal(t, want.ETag, stateOf(got).ETag, "%s/%s", store, key)
			}
			if want.Expires != "" {
				assert.Equal(t, want.Expires, stateOf(got).Expires, "%s/%s", store, key)
			}
		}
		for _, key := range []string{"deleted", "expired"} {
			assert.Empty(t, s.call(http.MethodGet, path+"/"+key, "").body, "%s/%s", store, key)
		}
		key := changed[start]
		save := fmt.Sprintf(`[{"key":%q,"value":%s,"etag":%q}]`, key, values[key], n.State[store+"/"+key].ETag)
		s.call(http.MethodPost, path, save)
		assert.Equal(t, http.StatusConflict, s.try(http.MethodPost, path, save).status, "%s/%s", store, key)
	}
	assert.Equal(t, `"committed"`, s.call(http.MethodGet, "/v1.0/state/ledger/entry", "").body)
}

// isValid reports whether the first certificate is valid now. That of the fixture is valid for a year.
func (m *machine) isValid(certificates string) bool {
	block, _ := pem.Decode([]byte(certificates))
	require.NotNil(m.t, block)
	c, err := x509.ParseCertificate(block.Bytes)
	require.NoError(m.t, err)
	return time.Now().After(c.NotBefore) && time.Until(c.NotAfter) > time.Hour
}

// checkAuthority checks that the local service keeps the roots that it had, and has a long-lived one.
func (m *machine) checkAuthority(anchors string) {
	if m.isValid(anchors) {
		var a localservice.Authority
		require.NoError(m.t, m.service().Call(m.t.Context(), http.MethodPut, "/authority", &a))
		assert.Contains(m.t, a.Anchors, anchors)
		newest := m.certificates(a.Anchors)
		assert.True(m.t, newest[0].NotAfter.After(time.Now().AddDate(4, 0, 0)), "the first root expires at %s", newest[0].NotAfter)
	}
}

// mtlsFlags returns the flags with which a sidecar needs a certificate to start.
func (m *machine) mtlsFlags(anchors string) []string {
	if !m.isValid(anchors) {
		return nil
	}
	return []string{"--config", mtlsConfig}
}
