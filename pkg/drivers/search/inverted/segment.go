package inverted

import (
	"encoding/binary"
	"hash/fnv"
	"math"
	"slices"
)

// bucketBytes is the average size of a page of terms.
const bucketBytes = 2048

// segment describes consecutive pages: the lengths of its documents, their slots, and the buckets of a hash table of
// terms. A document's position in a segment is its ordinal.
type segment struct {
	Page    int64 `json:"page"`
	Buckets int   `json:"buckets"`
	Bytes   int   `json:"bytes"`
	// FirstSlot is the slot of the segment's first document, which has the ordinal 0.
	FirstSlot int64 `json:"firstSlot"`
	// Size counts the documents, Live those that are not deleted, and Words the tokens of those.
	Size  int `json:"size"`
	Live  int `json:"live"`
	Words int `json:"words"`
}

func (s segment) lengthsPage() int64 { return s.Page }
func (s segment) slotsPage() int64   { return s.Page + 1 }
func (s segment) firstBucket() int64 { return s.Page + 2 }
func (s segment) end() int64         { return s.firstBucket() + int64(s.Buckets) }

func (s segment) bucketOf(key string) int64 {
	hash := fnv.New32a()
	hash.Write([]byte(key))
	return s.firstBucket() + int64(hash.Sum32())%int64(s.Buckets)
}

// deleted is the length code of a deleted document.
const deleted = 0

// lengths are the numbers of tokens for which the codes in a page of lengths stand. They are exact up to 40, and then
// grow by 5 %.
var lengths = func() (table [256]int) {
	for code := 1; code < len(table); code++ {
		table[code] = table[code-1] + max(1, table[code-1]/20)
	}
	return table
}()

func lengthCode(tokens int) byte {
	code, _ := slices.BinarySearch(lengths[:], max(tokens, 1))
	return byte(min(code, math.MaxUint8))
}

// decodeSlots reads a page of slots, which has the difference of each to the one before.
func (s segment) decodeSlots(page []byte) ([]int64, error) {
	slots := make([]int64, 0, s.Size)
	slot := s.FirstSlot
	for len(page) > 0 {
		delta, size := binary.Varint(page)
		if size <= 0 {
			return nil, errDamaged
		}
		slot += delta
		slots = append(slots, slot)
		page = page[size:]
	}
	if len(slots) != s.Size {
		return nil, errDamaged
	}
	return slots, nil
}

// entry is one item of a bucket. The entries of a stem share their key, so one page has all forms of a word.
type entry struct {
	key, form, field []byte
	// data is a list of postings, or the words of a vocabulary.
	data []byte
}

func appendEntry(page []byte, t term, data []byte) []byte {
	for _, text := range []string{t.key, t.form, t.field} {
		page = append(binary.AppendUvarint(page, uint64(len(text))), text...)
	}
	return append(binary.AppendUvarint(page, uint64(len(data))), data...)
}

// eachEntry calls do for the entries of a bucket, until it fails.
func eachEntry(page []byte, do func(entry) error) error {
	for len(page) > 0 {
		var parts [4][]byte
		for i := range parts {
			length, size := binary.Uvarint(page)
			if size <= 0 || length > uint64(len(page[size:])) {
				return errDamaged
			}
			parts[i], page = page[size:][:length], page[size:][length:]
		}
		if err := do(entry{key: parts[0], form: parts[1], field: parts[2], data: parts[3]}); err != nil {
			return err
		}
	}
	return nil
}

// postings are the documents that have a term, by ascending ordinal. Each is a varint, which is the difference to the
// ordinal before, and one byte for the term's frequency.
type postings struct {
	data []byte
	last int
}

func (p *postings) add(ordinal, frequency int) {
	if len(p.data) == 0 || ordinal != p.last {
		p.data = append(binary.AppendUvarint(p.data, uint64(ordinal-p.last)), 0)
		p.last = ordinal
	}
	count := &p.data[len(p.data)-1]
	*count = byte(min(int(*count)+frequency, math.MaxUint8))
}

// posting is a decoded item of postings.
type posting struct {
	ordinal   int32
	frequency uint16
}

// decodePostings reads the postings of a segment with size documents into buffer.
func decodePostings(buffer []posting, data []byte, size int) ([]posting, error) {
	buffer = slices.Grow(buffer[:0], len(data)/2)
	ordinal := 0
	for at := 0; at < len(data); at++ {
		delta, width := uint64(data[at]), 1
		if delta >= 0x80 {
			delta, width = binary.Uvarint(data[at:])
		}
		at += width
		ordinal += int(delta & math.MaxInt32)
		if width <= 0 || at >= len(data) || ordinal >= size {
			return nil, errDamaged
		}
		buffer = append(buffer, posting{ordinal: int32(ordinal), frequency: uint16(data[at])})
	}
	return buffer, nil
}
