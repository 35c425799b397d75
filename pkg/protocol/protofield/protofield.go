// Package protofield makes the values of optional fields, and reads the fields that we add to protobuf messages whose
// definition is not ours.
package protofield

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// Optional returns a pointer to a text, or nil for an empty one.
func Optional(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// FindUnknown returns the encoded value of the first unknown field with a number and a wire type, or nil if there is none.
func FindUnknown(message proto.Message, number protowire.Number, kind protowire.Type) []byte {
	for fields := message.ProtoReflect().GetUnknown(); len(fields) > 0; {
		gotNumber, gotKind, end := protowire.ConsumeField(fields)
		if end < 0 {
			break
		}
		if gotNumber == number && gotKind == kind {
			_, _, start := protowire.ConsumeTag(fields)
			return fields[start:end]
		}
		fields = fields[end:]
	}
	return nil
}
