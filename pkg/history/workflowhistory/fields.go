package workflowhistory

import (
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/hyperdapr/dapr/pkg/protocol/protofield"
)

// AddField adds a field that Dapr's definition of a message lacks. Its bytes are the version of its format, and the value.
func AddField(to proto.Message, number protowire.Number, version byte, value []byte) {
	m := to.ProtoReflect()
	m.SetUnknown(protowire.AppendBytes(protowire.AppendTag(m.GetUnknown(), number, protowire.BytesType), append([]byte{version}, value...)))
}

// AddedField returns the value of AddField. It is nil only if the field is missing or has another version.
func AddedField(m proto.Message, number protowire.Number, version byte) []byte {
	value, _ := protowire.ConsumeBytes(protofield.FindUnknown(m, number, protowire.BytesType))
	if len(value) == 0 || value[0] != version {
		return nil
	}
	return value[1:]
}
