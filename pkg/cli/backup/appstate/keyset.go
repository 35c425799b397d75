package appstate

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/hyperdapr/dapr/pkg/protocol/stateapi"
)

// bucketSlots is how many fingerprints one read of a keySet gets. Half of the slots stay free, so few buckets overflow.
const bucketSlots = 16

const bucketBytes = bucketSlots * stateapi.FingerprintBytes

// keySet is a hash table of fingerprints in a temporary file, so its memory does not grow with their number. An embedded
// database would map its file into memory. A free slot is all zeros. keySet is safe for concurrent use.
type keySet struct {
	mu      sync.Mutex
	file    *scratch
	buckets uint64
}

// newKeySet returns a set for that many fingerprints.
func newKeySet(capacity int) (*keySet, error) {
	file, err := newScratch()
	if err != nil {
		return nil, err
	}
	s := &keySet{file: file, buckets: 2*uint64(max(capacity, 0))/bucketSlots + 1}
	if err := file.Truncate(int64(s.buckets * bucketBytes)); err != nil {
		file.discard()
		return nil, explainScratch(err)
	}
	return s, nil
}

// discard removes the file. s may be nil.
func (s *keySet) discard() {
	if s != nil {
		s.file.discard()
	}
}

// add adds concatenated fingerprints.
func (s *keySet) add(fingerprints []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for key := range slices.Chunk(fingerprints, stateapi.FingerprintBytes) {
		offset, _, err := s.find(key)
		if err != nil {
			return err
		}
		if _, err := s.file.WriteAt(key, offset); err != nil {
			return explainScratch(err)
		}
	}
	return nil
}

func (s *keySet) has(key []byte) (bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found, err := s.find(key)
	return found, err
}

// find returns the offset of the slot that has a key, or of the free one that would get it.
func (s *keySet) find(key []byte) (offset int64, found bool, _ error) {
	if len(key) != stateapi.FingerprintBytes {
		return 0, false, errDamaged
	}
	var bucket [bucketBytes]byte
	first := binary.BigEndian.Uint64(key) % s.buckets
	for i := range s.buckets {
		offset = int64((first + i) % s.buckets * bucketBytes)
		if _, err := s.file.ReadAt(bucket[:], offset); err != nil {
			return 0, false, explainScratch(err)
		}
		for slot := range slices.Chunk(bucket[:], stateapi.FingerprintBytes) {
			switch stateapi.Fingerprint(slot) {
			case stateapi.Fingerprint(key):
				return offset, true, nil
			case stateapi.Fingerprint{}:
				return offset, false, nil
			}
			offset += stateapi.FingerprintBytes
		}
	}
	return 0, false, errDamaged // the export has far more rows than its summary says
}
