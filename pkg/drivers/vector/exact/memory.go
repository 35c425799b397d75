package exact

import (
	"fmt"
	"strconv"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/hyperdapr/dapr/pkg/blocks/vector"
	"github.com/hyperdapr/dapr/pkg/text/quantity"
)

// defaultMaxMemory has room for 600,000 bare vectors of 384 dimensions.
const defaultMaxMemory = 1 << 30

// Limit is the most bytes that the records of one store may take in memory, by Size. A negative one means no limit.
type Limit int64

// ParseLimit reads the setting maxMemory, which may be empty.
func ParseLimit(setting string) (Limit, error) {
	if setting == "" {
		return defaultMaxMemory, nil
	}
	bytes, err := quantity.Parse(setting)
	if err != nil {
		return 0, fmt.Errorf("maxMemory: %w", err)
	}
	return Limit(bytes), nil
}

// Check returns an error with the code ResourceExhausted if a store of that size is over the limit.
func (l Limit) Check(bytes int64) error {
	if l < 0 || bytes <= int64(l) {
		return nil
	}
	return status.Errorf(codes.ResourceExhausted, "the store's records would take %s of memory, and its maxMemory is %s: raise that setting, delete records, or use vector.postgresql",
		quantity.Format(bytes), quantity.Exact(int64(l)))
}

// Properties returns those of a collection whose records have that size.
func Properties(bytes int64) map[string]string {
	return map[string]string{"index": "exact", "memoryBytes": strconv.FormatInt(bytes, 10)}
}

// Size estimates the bytes that a record takes in a Collection.
func Size(r vector.Record) int64 {
	const bookkeeping = 160
	return int64(bookkeeping + len(r.ID) + 4*len(r.Values) + len(r.Payload) + sizeOf(r.Metadata))
}

func sizeOf(value any) int {
	const box, mapHeader, mapSlot, fewestSlots = 16, 48, 40, 8
	size := 2 * box
	switch v := value.(type) {
	case string:
		size += len(v)
	case []any:
		for _, element := range v {
			size += sizeOf(element)
		}
	case map[string]any:
		if v != nil {
			size += mapHeader + mapSlot*max(len(v), fewestSlots)
		}
		for key, element := range v {
			size += len(key) + sizeOf(element)
		}
	}
	return size
}
