package workers

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"io"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	// maxDepth limits the nesting of the messages that are repaired.
	maxDepth = 100
	// maxSalvaged limits the id of an instance and a token in a response that is not decoded, in bytes.
	maxSalvaged = 64 << 10
)

// repair returns an encoded message with U+FFFD in place of the bytes of its strings that are not UTF-8. JavaScript
// sends those for half a surrogate pair. What is malformed otherwise stays so.
func repair(data []byte, message protoreflect.MessageDescriptor, depth int) []byte {
	repaired := make([]byte, 0, len(data))
	for len(data) > 0 && depth > 0 {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			break
		}
		if field := message.Fields().ByNumber(number); field != nil && kind == protowire.BytesType {
			_, _, tag := protowire.ConsumeTag(data)
			value, _ := protowire.ConsumeBytes(data[tag:])
			if field.Kind() == protoreflect.StringKind {
				value = bytes.ToValidUTF8(value, []byte("\uFFFD"))
			} else if field.Kind() == protoreflect.MessageKind {
				value = repair(value, field.Message(), depth-1)
			}
			repaired = protowire.AppendBytes(append(repaired, data[:tag]...), value)
		} else {
			repaired = append(repaired, data[:n]...)
		}
		data = data[n:]
	}
	return append(repaired, data...)
}

// salvage replaces a response by the fields that name its task, as far as they can be found. It keeps no others in
// memory. It fails only if reading body fails.
func salvage(body io.Reader, response proto.Message) error {
	proto.Reset(response)
	r := bufio.NewReaderSize(body, maxSalvaged)
	for salvageField(r, response.ProtoReflect()) {
		continue
	}
	_, err := io.Copy(io.Discard, r)
	return err
}

// salvageField reads a field, and reports whether another may follow. Answers have no fields of a fixed size.
func salvageField(r *bufio.Reader, response protoreflect.Message) bool {
	tag, tagErr := binary.ReadUvarint(r)
	value, valueErr := binary.ReadUvarint(r)
	number, kind := protowire.DecodeTag(tag)
	if tagErr != nil || valueErr != nil {
		return false
	}
	var name protoreflect.Name
	field := response.Descriptor().Fields().ByNumber(number)
	if field != nil {
		name = field.Name()
	}
	if kind == protowire.VarintType {
		if name == "taskId" {
			response.Set(field, protoreflect.ValueOfInt32(int32(value)))
		}
		return true
	}
	if kind != protowire.BytesType || value > math.MaxInt32 {
		return false
	}
	if name == "instanceId" || name == "completionToken" {
		if text, err := r.Peek(int(value)); err == nil {
			response.Set(field, protoreflect.ValueOfString(string(bytes.ToValidUTF8(text, nil))))
		}
	}
	_, err := r.Discard(int(value))
	return err == nil
}
