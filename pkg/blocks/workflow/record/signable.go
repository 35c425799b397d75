package record

import (
	"errors"
	"strings"
	"sync"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/proto"
)

// SignableCheck finds the unsigned instances of an import that would fail if they were signed. The zero value works, and
// is safe for concurrent use. It remembers the ID of each child, and of each unfinished instance that has continued as new.
type SignableCheck struct{ children, continued sync.Map }

// Row replaces CheckImported in an import that signs. The rows of an instance may come in any order. A damaged row
// passes, as it does there.
func (s *SignableCheck) Row(c SignatureChecker, id, key string, row []byte) error {
	switch {
	case key == propagatedKey:
		return checkPropagated(row)
	case key == metadataKey:
		m, err := decodeMetadata(row)
		isUnsigned := err == nil && m.spans[signatures].length == 0
		if isUnsigned && m.fromDapr {
			return errors.New("it cannot be signed, because Dapr has made its last write: run the app once so that it adopts the instance, or purge the instance")
		}
		owesResult := m.last == 0 || m.working
		if isUnsigned && owesResult && m.firstCreated != 0 {
			return noteHalf(id, &s.continued, &s.children)
		}
	case strings.HasPrefix(key, tablePrefix[history]), strings.HasPrefix(key, tablePrefix[inbox]):
		var e protos.HistoryEvent
		if proto.Unmarshal(row, &e) == nil && e.GetExecutionStarted().GetParentInstance() != nil {
			return noteHalf(id, &s.children, &s.continued)
		}
	default:
		return CheckImported(c, key, row)
	}
	return nil
}

// noteHalf adds an instance to one of the two sets, and fails if the other has it too. A child attests its result with
// the input from its parent, which continue-as-new keeps only while signing is on.
func noteHalf(id string, set, other *sync.Map) error {
	set.Store(id, nil)
	if _, both := other.Load(id); both {
		return errors.New("it cannot be signed, because it is a child that has continued as new: let it end before the export")
	}
	return nil
}

func checkPropagated(row []byte) error {
	var h protos.PropagatedHistory
	_ = proto.Unmarshal(row, &h)
	for _, chunk := range h.GetChunks() {
		if len(chunk.GetRawSignatures()) == 0 {
			return errors.New("it cannot be signed, because it has received an unsigned history from its caller: let it end and purge it before the export")
		}
	}
	return nil
}
