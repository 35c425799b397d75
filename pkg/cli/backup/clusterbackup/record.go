package clusterbackup

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/hyperdapr/dapr/pkg/cli/cluster/installation"
)

// recordAnnotation holds a Record. It is on the authority's Secret, because a digest lets its reader guess passwords.
const recordAnnotation = "dapr.io/backup-v1"

// Record is what a cluster remembers of the file that was last saved or restored. It is zero if there was none.
type Record struct {
	Created time.Time `json:"created"`
	// Digests has the SHA-256 of each of Header.Parts.
	Digests map[string]string `json:"digests,omitempty"`
	// Restoring means that a restore has begun, and is not finished.
	Restoring bool `json:"restoring,omitempty"`
	// RestoredInto identifies the scheduler's data that has received the file's jobs, or is "".
	RestoredInto string `json:"restoredInto,omitempty"`
}

func digest(content any) string {
	text, _ := json.Marshal(content) // All of it was read from JSON.
	return fmt.Sprintf("%x", sha256.Sum256(text))
}

// Record returns the record of a file that has this header.
func (h *Header) Record() Record {
	digests := map[string]string{"chart's values": digest(h.Values), "certificate authority": digest(h.authorityIdentity())}
	for _, s := range h.Secrets {
		digests[secretPrefix+s.Name] = digest(s.Data)
	}
	for _, m := range h.ConfigMaps {
		digests[configMapPrefix+m.Name] = digest([]any{m.Data, m.BinaryData})
	}
	return Record{Created: h.Created, Digests: digests}
}

// Parts names what the header holds, such as "Secret registry".
func (h *Header) Parts() []string { return slices.Sorted(maps.Keys(h.Record().Digests)) }

// Outdated returns the parts of a current header that the recorded file lacks, or has with other content.
func (r Record) Outdated(current *Header) []string {
	digests := current.Record().Digests
	return slices.DeleteFunc(current.Parts(), func(part string) bool { return r.Digests[part] == digests[part] })
}

func recordIn(secret *corev1.Secret) (r Record) {
	_ = json.Unmarshal([]byte(secret.Annotations[recordAnnotation]), &r) // An unreadable record counts as none.
	return r
}

// Record reads the cluster's record.
func (c Cluster) Record(ctx context.Context) (Record, error) {
	secret, err := c.readAuthority(ctx)
	if err != nil {
		return Record{}, err
	}
	return recordIn(secret), nil
}

// SetRecord replaces the cluster's record.
func (c Cluster) SetRecord(ctx context.Context, r Record) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{%q:%q}}}`, recordAnnotation, text)
	if _, err := c.API.CoreV1().Secrets(c.Namespace).Patch(ctx, installation.TrustBundle, types.MergePatchType, patch, metav1.PatchOptions{}); err != nil {
		return fmt.Errorf("annotate the Secret %s: %w", installation.TrustBundle, err)
	}
	return nil
}
