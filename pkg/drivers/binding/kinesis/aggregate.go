package kinesis

import (
	"bytes"
	"crypto/md5" //nolint:gosec // the format prescribes this checksum

	"google.golang.org/protobuf/encoding/protowire"
)

// deaggregate returns the events that the Kinesis Producer Library has packed into a record: after a magic number, a
// protobuf message and its checksum. Any other record is one event.
func deaggregate(record []byte) [][]byte {
	const magic, recordsField, dataField = "\xf3\x89\x9a\xc2", 3, 3
	whole := [][]byte{record}
	rest, found := bytes.CutPrefix(record, []byte(magic))
	if !found || len(rest) <= md5.Size {
		return whole
	}
	message, checksum := rest[:len(rest)-md5.Size], rest[len(rest)-md5.Size:]
	if md5.Sum(message) != [md5.Size]byte(checksum) { //nolint:gosec // see the import
		return whole
	}
	events := fields(message, recordsField)
	if len(events) == 0 {
		return whole
	}
	for i, packed := range events {
		data := fields(packed, dataField)
		if len(data) != 1 {
			return whole
		}
		events[i] = data[0]
	}
	return events
}

// fields returns the values of a field that holds bytes or messages. It returns nil if the message is malformed.
func fields(message []byte, number protowire.Number) (values [][]byte) {
	for len(message) > 0 {
		found, typ, length := protowire.ConsumeField(message)
		if length < 0 {
			return nil
		}
		if found == number && typ == protowire.BytesType {
			_, _, tagLength := protowire.ConsumeTag(message)
			value, _ := protowire.ConsumeBytes(message[tagLength:])
			values = append(values, value)
		}
		message = message[length:]
	}
	return values
}
