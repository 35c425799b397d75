package simulation

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/secretstores"
	"golang.org/x/crypto/chacha20poly1305"

	"github.com/hyperdapr/dapr/pkg/blocks/secret"
)

// Encryption at rest. A pod gets its keys when it starts, and most new pods rotate the key, so the replicas of a rollout
// write with different ones.

var (
	storedInClear = rule{1, "a payload is stored in clear text"}
	notDecrypted  = rule{1, "a row does not open with its key and its name"}
	notPrimary    = rule{1, "a row is not sealed with the primary key of its writer"}
	notMarked     = rule{1, "an older sidecar would take an encrypted instance for damaged"}
)

const (
	keyIsMissing = "an encryption key is missing"
	// The keys have numbers. spareKey is the only one that a pod has during that fault, and rotation ends with lastKey.
	spareKey, lastKey = 0, 40

	// These are from docs/contributing/storage-formats.md.
	envelopeStart = "\x00\xffsealed\x01"
	sealMark      = "\xc2\x3e\x05\x08\x02\xa0\x06\x01"
)

// keyring is the secret store of a history, and lets the ledger read its rows. The zero value is for one without encryption.
type keyring struct {
	// always says that each pod encrypts. With the feature but without this, each pod chooses.
	always bool

	// writer has the keys of the pod whose operation the store executes. That operation holds executing.
	executing sync.Mutex
	writer    podKeys

	mu     sync.Mutex
	ofPods map[*pod]podKeys
	// withheld counts the faults that keep the keys from an app's new pods.
	withheld map[*app]int
	// marked has the prefixes of the instances that have had an encrypted row since their creation.
	marked map[string]bool
}

// podKeys has the settings of a pod. It can read with all keys up to the one after its primary.
type podKeys struct {
	primary  int
	encrypts bool
}

func keyNumber(n int) []byte {
	key := sha256.Sum256(fmt.Append(nil, "key ", n))
	return key[:]
}

// withEncryption returns the document of the state store with the settings for encryption, and the secret store.
func (w *world) withEncryption(store string) string {
	if !w.settings.has(encryption) {
		return store
	}
	if k := &w.ledger.keys; k.ofPods == nil {
		k.always, k.ofPods, k.withheld = w.noise.chance(70), map[*pod]podKeys{}, map[*app]int{}
		w.note("settings", "each pod encrypts: %t", k.always)
	}
	settings := ""
	for _, name := range []string{"primaryEncryptionKey", "oldEncryptionKeys", "encryptActorState"} {
		settings += fmt.Sprintf("{name: %s, secretKeyRef: {name: %[1]s}}, ", name)
	}
	return strings.Replace(store, "metadata: [", "metadata: ["+settings, 1) + "auth: {secretStore: keys}\n" +
		document("v1alpha1", "Component", "keys", `{type: secretstores.model, version: v1, metadata: [{name: backends, value: "{podName}"}]}`)
}

// keysOf rotates as the manual says: a key becomes the primary one only when all running replicas can read with it.
func (k *keyring) keysOf(p *pod) podKeys {
	w := p.app.world
	k.mu.Lock()
	defer k.mu.Unlock()
	if known, ok := k.ofPods[p]; ok {
		return known
	}
	newest, oldestRunning := 1, lastKey-1
	for other, keys := range k.ofPods {
		if other.app != p.app || keys.primary == spareKey {
			continue
		}
		newest = max(newest, keys.primary)
		if !other.isDead() {
			oldestRunning = min(oldestRunning, keys.primary)
		}
	}
	keys := podKeys{primary: min(newest, oldestRunning) + 1, encrypts: k.always || w.noise.chance(50)}
	if k.withheld[p.app] > 0 {
		keys.primary = spareKey
	}
	k.ofPods[p] = keys
	w.note(p.name, "has the keys %+v", keys)
	return keys
}

// keyStore is the driver of the secret store.
type keyStore struct {
	secretstores.SecretStore
	pod *pod
}

func init() {
	secret.Drivers.Register("secretstores.model", func(*slog.Logger) secretstores.SecretStore { return new(keyStore) })
}

func (s *keyStore) Init(_ context.Context, m secretstores.Metadata) error {
	w := findBackends(m.Properties).world
	w.mu.Lock()
	defer w.mu.Unlock()
	s.pod = w.endpoints[slices.IndexFunc(w.endpoints, func(p *pod) bool { return fmt.Sprintf("%p", p) == m.Properties["backends"] })]
	return nil
}

func (*keyStore) Features() []secretstores.Feature { return nil }

func (*keyStore) Close() error { return nil }

func (s *keyStore) GetSecret(_ context.Context, r secretstores.GetSecretRequest) (secretstores.GetSecretResponse, error) {
	keys := s.pod.app.world.ledger.keys.keysOf(s.pod)
	readable := []string{hex.EncodeToString(keyNumber(spareKey))}
	for n := 1; n <= keys.primary+1 && keys.primary != spareKey; n++ {
		readable = append(readable, hex.EncodeToString(keyNumber(n)))
	}
	all := map[string]string{
		"primaryEncryptionKey": readable[keys.primary], "oldEncryptionKeys": strings.Join(readable, ","), "encryptActorState": fmt.Sprint(keys.encrypts),
	}
	return secretstores.GetSecretResponse{Data: map[string]string{r.Name: all[r.Name]}}, nil
}

// withholdKeys rolls an app out without its keys, and later replaces the pods that lack them.
func withholdKeys(o *outage) {
	a, k := o.app(), &o.world.ledger.keys
	s := o.newStory(a)
	s.launch(s.adopt(program{Steps: slices.Concat(s.healthyActivities(2, time.Second), []step{{Op: opSleep, Number: 3, Time: 5 * time.Second}})}))
	change := func(by int) (lacking []*pod) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.withheld[a] += by
		for p, keys := range k.ofPods {
			if p.app == a && keys.primary == spareKey && !p.isDead() {
				lacking = append(lacking, p)
			}
		}
		return lacking
	}
	change(1)
	a.rollOut(o.between(0, time.Second))
	s.inspect()
	time.Sleep(pick(o.dice, 0, 0, 0, 2*time.Minute))
	o.until(func() {
		for _, p := range change(-1) {
			a.replace(p)
			p.terminate()
		}
	})
}

// mayLackKey reports whether the fault was in effect at some time of a request.
func (w *world) mayLackKey(request outcome) bool {
	return w.anyOutage(func(o outage) bool {
		return o.name == keyIsMissing && span{o.began, o.ended}.overlaps(span{request.sent, request.responded})
	})
}

// runFor executes a pod's operation in the store, so that decrypt knows the writer of a commit.
func (k *keyring) runFor(p *pod, operation func() error) error {
	k.executing.Lock()
	defer k.executing.Unlock()
	k.mu.Lock()
	k.writer = k.ofPods[p]
	k.mu.Unlock()
	return operation()
}

// decrypt checks the changes of a commit, and returns them in clear text. It needs the lock of the ledger.
func (k *keyring) decrypt(h *history, stored map[string][]byte) map[string][]byte {
	if k.marked == nil {
		k.marked = map[string]bool{}
	}
	changes := make(map[string][]byte, len(stored))
	metadata, hasEncrypted := "", false
	for name, value := range stored {
		parts := strings.Split(name, "||") // the app, the actor type, the ID and the row
		isWorkflow := strings.HasSuffix(parts[1], ".workflow")
		hasPayload := isWorkflow && parts[3] != "metadata" || strings.HasPrefix(parts[1], "Actor-") && parts[3] == stateKey
		switch {
		case bytes.HasPrefix(value, []byte(envelopeStart)):
			hasEncrypted = true
			if used := keyOfEnvelope(value).number; used != k.writer.primary {
				h.violate(notPrimary, "%s has the key %d, not %d", name, used, k.writer.primary)
			}
			if value = openEnvelope(name, value); value == nil {
				h.violate(notDecrypted, "%s", name)
			}
		case k.writer.encrypts && hasPayload && len(value) > 0:
			h.violate(storedInClear, "%s", name)
		case isWorkflow && !hasPayload:
			metadata = name
		}
		changes[name] = value
	}
	if metadata == "" {
		return changes
	}
	k.marked[metadata] = stored[metadata] != nil && (k.marked[metadata] || hasEncrypted)
	if k.marked[metadata] && !bytes.HasSuffix(stored[metadata], []byte(sealMark)) {
		h.violate(notMarked, "%s", metadata)
	}
	return changes
}

// derivedKey is the key of the cipher for a key with a number.
type derivedKey struct {
	number int
	secret []byte
}

func keyOfEnvelope(stored []byte) derivedKey {
	return derivedKeys()[string(stored[len(envelopeStart):][:8])]
}

// derivedKeys has the keys of the cipher by their IDs.
var derivedKeys = sync.OnceValue(func() map[string]derivedKey {
	all := map[string]derivedKey{}
	for n := range lastKey + 1 {
		derived, err := hkdf.Key(sha256.New, keyNumber(n), nil, "dapr envelope v1", 8+32)
		if err != nil {
			panic(err)
		}
		all[string(derived[:8])] = derivedKey{n, derived[8:]}
	}
	return all
})

// openEnvelope returns nil if it fails.
func openEnvelope(name string, stored []byte) []byte {
	rest := stored[len(envelopeStart):]
	cipher, err := chacha20poly1305.NewX(keyOfEnvelope(stored).secret)
	if err != nil {
		return nil
	}
	value, _ := cipher.Open(nil, rest[8:32], rest[32:], []byte(name))
	return value
}
