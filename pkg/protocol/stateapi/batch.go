package stateapi

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
)

// A batch is one byte for its version, and then rows. A row is one byte of flags, its expiry in Unix seconds or 0 as a
// varint, and then its actor, key, partition and value, each after its length as a varint. Exports store batches as
// they are, so every later release must read this format.
const batchVersion = 1

const (
	jsonFlag = 1 << iota
	encryptedFlag
	knownFlags = jsonFlag | encryptedFlag
)

const (
	// MaxBatchBytes limits a batch, and thereby a row.
	MaxBatchBytes = 256 << 20
	// MaxBatchRows limits the rows of a batch.
	MaxBatchRows = 2000

	// UsualBatchBytes limits a batch with several rows.
	UsualBatchBytes = 1 << 20
	// lastExpiry is the end of the year 9999, in Unix seconds.
	lastExpiry = 253402300799
)

var errDamagedBatch = errors.New("a batch of rows is damaged: export the state again")

// Row is a value of an app or of one of its actors, in a form that fits every store.
type Row struct {
	// Actor is TYPE||ID, or empty for a value of the app.
	Actor string
	// Key has no prefix. It can have any bytes.
	Key string
	// Partition is the partition key that the app has chosen for a value in Cosmos DB, if any.
	Partition string
	Value     []byte
	// JSON is true if a store may reformat Value, to query it.
	JSON bool
	// Encrypted is true for a value of the app that needs an encryption key. The Value of an actor shows that itself.
	Encrypted bool
	// Expires has whole seconds. It is zero for a row that stays.
	Expires time.Time
}

// String names the row in a message. It quotes and shortens the user's text.
func (r *Row) String() string {
	if r.Actor == "" {
		return fmt.Sprintf("key %.100q", r.Key)
	}
	return fmt.Sprintf("key %.100q of %.200q", r.Key, r.Actor)
}

// AppendRow appends a row to a batch. An empty slice begins a new batch.
func AppendRow(batch []byte, r *Row) []byte {
	if len(batch) == 0 {
		batch = append(batch, batchVersion)
	}
	var flags byte
	if r.JSON {
		flags |= jsonFlag
	}
	if r.Encrypted {
		flags |= encryptedFlag
	}
	batch = binary.AppendUvarint(append(batch, flags), uint64(min(max(r.Expires.Unix(), 0), lastExpiry)))
	for _, text := range [...]string{r.Actor, r.Key, r.Partition} {
		batch = append(binary.AppendUvarint(batch, uint64(len(text))), text...)
	}
	return append(binary.AppendUvarint(batch, uint64(len(r.Value))), r.Value...)
}

// DecodeBatch returns the rows of a batch. Their values share the batch's memory.
func DecodeBatch(batch []byte) (rows []Row, err error) {
	if len(batch) == 0 {
		return nil, errDamagedBatch
	}
	if batch[0] != batchVersion {
		return nil, fmt.Errorf("a batch of rows has the version %d, and this release reads %d: upgrade it", batch[0], batchVersion)
	}
	for rest := batch[1:]; len(rest) > 0; {
		flags := rest[0]
		expires, n := binary.Uvarint(rest[1:])
		if n <= 0 || expires > lastExpiry || flags&^knownFlags != 0 || len(rows) == MaxBatchRows {
			return nil, errDamagedBatch
		}
		rest = rest[1+n:]
		var fields [4][]byte
		for i := range fields {
			length, n := binary.Uvarint(rest)
			if n <= 0 || length > uint64(len(rest)-n) {
				return nil, errDamagedBatch
			}
			end := n + int(length)
			fields[i], rest = rest[n:end:end], rest[end:]
		}
		row := Row{
			Actor: string(fields[0]), Key: string(fields[1]), Partition: string(fields[2]), Value: fields[3],
			JSON: flags&jsonFlag != 0, Encrypted: flags&encryptedFlag != 0,
		}
		if expires > 0 {
			row.Expires = time.Unix(int64(expires), 0)
		}
		rows = append(rows, row)
	}
	return rows, nil
}
