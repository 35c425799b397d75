package record

import "google.golang.org/protobuf/proto"

const (
	// rowOverhead is about how many more bytes a decoded and indexed event needs than its row.
	rowOverhead = 400
	// assumedBytes stands for the size of a record from Dapr or from before sizes were stored, until it is read.
	assumedBytes = 512 << 10
)

// Footprint estimates the bytes of memory that the instance needs.
func (in *Instance) Footprint() int64 {
	bytes := in.meta.footprint()
	if len(in.RawHistory) > 0 {
		bytes += in.tableBytes[history]
	}
	return bytes
}

func (m *metadata) footprint() int64 {
	bytes := m.bytes
	if bytes == 0 && m.exists() {
		bytes = assumedBytes
	}
	for _, at := range m.spans {
		bytes += int64(at.length) * rowOverhead
	}
	return bytes
}

// tableBytes has the size of the rows of each table.
type tableBytes [tables]int64

func (b tableBytes) after(edits *[tables]edit) tableBytes {
	for t, e := range edits {
		if e.replace {
			b[t] = 0
		}
		for _, row := range e.rows {
			b[t] += int64(len(row))
		}
	}
	return b
}

// total returns the size of the tables and of some rows that are in no table.
func (b tableBytes) total(singles ...proto.Message) (bytes int64) {
	for _, n := range b {
		bytes += n
	}
	for _, m := range singles {
		bytes += int64(proto.Size(m))
	}
	return bytes
}
