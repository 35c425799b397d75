package record

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/dapr/durabletask-go/api/protos"
	"google.golang.org/protobuf/encoding/protowire"
)

// The keys of the rows that are in no table.
const metadataKey, customStatusKey, propagatedKey = "metadata", "customStatus", "propagated-history"

// The tables.
const (
	history = iota
	inbox
	signatures
	certificates
	externalCertificates
	tables
)

var tablePrefix = [tables]string{"history-", "inbox-", "signature-", "sigcert-", "ext-sigcert-"}

func rowKey(table, n int) string {
	digits := strconv.Itoa(n)
	return tablePrefix[table] + "000000"[min(len(digits), 6):] + digits
}

// span says where the rows of a table are.
type span struct {
	// start is the number of the first row. It is 0 except during a commit of several transactions, and for a backlog.
	start, length int
	// extent is a number that all rows in the store are below, also those that are not part of the table.
	extent int
}

// metadata is the row "metadata": Dapr's message BackendWorkflowStateMetadata, with one more field that Dapr ignores.
type metadata struct {
	generation uint64
	spans      [tables]span

	// newer says that the row has a newer format, so that nothing is known. Only lists have such metadata.
	newer bool
	// fromDapr says that the row lacks our field, which has all that follows.
	fromDapr bool
	// run is random. While it stays, rows are only appended, except in the inbox.
	run uint64
	// tagged says that keys end with the hash tag that puts them into the metadata's slot of a Redis with shards.
	tagged bool
	// untagged has the extent of each table from before the instance was tagged, until these rows are deleted.
	untagged [tables]int
	// begunByDapr says that Dapr has written this generation at some time.
	begunByDapr bool

	name             string
	status           protos.OrchestrationStatus
	created, updated int64 // Unix time in nanoseconds
	// key is the instance's key, from its start event. knowsKey is false for a row from before keys.
	key      string
	knowsKey bool
	// firstCreated is created of the first execution if the instance has continued as new, and otherwise 0.
	firstCreated int64
	// first and last are the positions of ExecutionStarted and ExecutionCompleted in the history, from 1, or 0.
	first, last int
	// working marks unfinished work. expires is when retention purges the instance, in Unix nanoseconds, or 0.
	working bool
	expires int64
	alarm   Alarm

	unpublished Unpublished
	ticket      Ticket
	// bytes is the size of the other rows, or 0 if their writer has not recorded it.
	bytes int64
	// hasAttempts says that the row of attempts is current. A write in the format from before attempts has cleared it, and left the row.
	hasAttempts bool
	rerun       Rerun
	// heldSince is Change.HeldSince in Unix nanoseconds, or 0.
	heldSince int64
}

// format is the version of our field.
const format = 1

// These are protobuf field numbers of the metadata row. Dapr defines generationField and the numbers in lengthField.
const generationField, ownField = 3, 1000

var lengthField = [tables]protowire.Number{history: 2, inbox: 1, signatures: 4, certificates: 5, externalCertificates: 6}

// The fields of the message in ownField. All are varints but the name, the key and the ID of the rerun.
const (
	formatField = iota + 1
	writeField  // random
	runField
	taggedField
	nameField
	statusField
	createdField
	updatedField
	firstField
	lastField
	startField                             // one for each table
	extentField      = startField + tables // one for each table, left out if it is the table's end
	begunByDaprField = extentField + tables
	untaggedField    = begunByDaprField + 1 // one for each table
	workingField     = untaggedField + tables
	expiresField     = workingField + 1

	unpublishedStartField = expiresField + 1
	unpublishedLastField  = unpublishedStartField + 1

	alarmIDField      = unpublishedLastField + 1
	alarmSecondsField = alarmIDField + 1
	alarmNanosField   = alarmSecondsField + 1
	firstCreatedField = alarmNanosField + 1
	keyField          = firstCreatedField + 1 // present even if it is empty

	ticketField  = keyField + 1
	awaitsField  = ticketField + 1
	orderedField = awaitsField + 1
	limitedField = orderedField + 1

	bytesField    = limitedField + 1
	attemptsField = bytesField + 1

	rerunField        = attemptsField + 1
	rerunPendingField = rerunField + 1

	heldSinceField = rerunPendingField + 1
	ownFields      = heldSinceField + 1
)

var errNewer = errors.New("a newer sidecar has written it: upgrade this one")

func (m *metadata) exists() bool { return m.spans[history].length > 0 || m.spans[inbox].length > 0 }

// isCompact reports whether the store has the rows where Dapr expects them, and no others.
func (m *metadata) isCompact() bool {
	for _, s := range m.spans {
		if s.start > 0 || s.extent > s.length {
			return false
		}
	}
	return true
}

// listTime sorts the instance in lists. It does not change while the instance exists, so that no instance moves to a
// page that has been read already.
func (m *metadata) listTime() int64 { return cmp.Or(m.firstCreated, m.created) }

func (m *metadata) summary(id string) Summary {
	return Summary{
		ID: id, Name: m.name, Key: m.key, Status: m.status, Created: toTime(m.created), Updated: toTime(m.updated), FromDapr: m.fromDapr,
		Working: m.working, Expires: toTime(m.expires), Alarm: m.alarm, FirstCreated: toTime(m.firstCreated), Ticket: m.ticket, Rerun: m.rerun,
		HeldSince: toTime(m.heldSince),
	}
}

func toTime(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds).UTC()
}

// encode returns the row. write makes it differ from that of every other write.
func (m *metadata) encode(write uint64) []byte {
	var dapr [7]uint64
	own := [ownFields]uint64{
		formatField: format, writeField: write, runField: m.run, taggedField: protowire.EncodeBool(m.tagged),
		statusField: uint64(m.status), createdField: uint64(m.created), updatedField: uint64(m.updated),
		firstField: uint64(m.first), lastField: uint64(m.last), begunByDaprField: protowire.EncodeBool(m.begunByDapr),
		workingField: protowire.EncodeBool(m.working), expiresField: uint64(m.expires),
		unpublishedStartField: protowire.EncodeBool(m.unpublished.Start), unpublishedLastField: uint64(m.unpublished.Last),
		ticketField: m.ticket.ID, awaitsField: uint64(m.ticket.Awaits),
		orderedField: protowire.EncodeBool(m.ticket.Ordered), limitedField: protowire.EncodeBool(m.ticket.Limited),
	}
	if !m.alarm.IsZero() {
		own[alarmIDField] = m.alarm.ID
		own[alarmSecondsField] = uint64(m.alarm.Due.Unix())
		own[alarmNanosField] = uint64(m.alarm.Due.Nanosecond())
	}
	own[firstCreatedField] = uint64(m.firstCreated)
	own[bytesField] = uint64(m.bytes)
	own[heldSinceField] = uint64(m.heldSince)
	own[attemptsField] = protowire.EncodeBool(m.hasAttempts)
	own[rerunPendingField] = protowire.EncodeBool(m.rerun.Pending)
	dapr[generationField] = m.generation
	for t, s := range m.spans {
		dapr[lengthField[t]], own[startField+t] = uint64(s.length), uint64(s.start)
		own[untaggedField+t] = uint64(m.untagged[t])
		if s.extent > s.start+s.length {
			own[extentField+t] = uint64(s.extent)
		}
	}
	inner := appendNumbers(make([]byte, 0, 128), own[:])
	inner = protowire.AppendString(protowire.AppendTag(inner, nameField, protowire.BytesType), m.name)
	if m.knowsKey {
		inner = protowire.AppendString(protowire.AppendTag(inner, keyField, protowire.BytesType), m.key)
	}
	if m.rerun.ID != "" {
		inner = protowire.AppendString(protowire.AppendTag(inner, rerunField, protowire.BytesType), m.rerun.ID)
	}
	row := appendNumbers(make([]byte, 0, len(inner)+24), dapr[:])
	return protowire.AppendBytes(protowire.AppendTag(row, ownField, protowire.BytesType), inner)
}

// appendNumbers appends the values that are not 0, each as the field with its index.
func appendNumbers(b []byte, values []uint64) []byte {
	for field, v := range values {
		if v != 0 {
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(field), protowire.VarintType), v)
		}
	}
	return b
}

// readFields puts each varint of a message at the index of its field, and passes each field of bytes to found.
func readFields(b []byte, numbers []uint64, found func(field protowire.Number, value []byte)) error {
	for len(b) > 0 {
		field, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		switch b = b[n:]; {
		case kind == protowire.VarintType && int(field) < len(numbers):
			numbers[field], n = protowire.ConsumeVarint(b)
		case kind == protowire.BytesType:
			var value []byte
			value, n = protowire.ConsumeBytes(b)
			found(field, value)
		default:
			n = protowire.ConsumeFieldValue(field, kind, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
	}
	return nil
}

func decodeMetadata(row []byte) (m metadata, err error) {
	var (
		dapr  [7]uint64
		own   [ownFields]uint64
		inner []byte
	)
	if len(row) > 0 && row[0] == '{' { // Dapr before 1.15
		var old struct{ InboxLength, HistoryLength, Generation uint64 }
		err = json.Unmarshal(row, &old)
		dapr[lengthField[inbox]], dapr[lengthField[history]], dapr[generationField] = old.InboxLength, old.HistoryLength, old.Generation
	} else {
		err = readFields(row, dapr[:], func(field protowire.Number, value []byte) {
			if field == ownField {
				inner = value
			}
		})
	}
	if err != nil {
		return m, err
	}
	var texts [ownFields][]byte
	err = readFields(inner, own[:], func(field protowire.Number, value []byte) {
		if field < ownFields {
			texts[field] = value
		}
	})
	switch {
	case err != nil:
		return m, err
	case own[formatField] > format:
		return m, errNewer
	case dapr == [7]uint64{} && own[formatField] == 0:
		return m, errors.New("it has neither lengths nor a generation")
	case max(own[firstField], own[lastField], own[unpublishedLastField]) > MaxRows:
		return m, errors.New("it names an event beyond the limit of a history")
	}
	m = metadata{
		generation: dapr[generationField], fromDapr: own[formatField] == 0, run: own[runField], tagged: own[taggedField] != 0,
		begunByDapr: own[formatField] == 0 || own[begunByDaprField] != 0, name: string(texts[nameField]), status: protos.OrchestrationStatus(own[statusField]),
		created: int64(own[createdField]), updated: int64(own[updatedField]), first: int(own[firstField]), last: int(own[lastField]),
		working: own[workingField] != 0, expires: int64(own[expiresField]),
		unpublished: Unpublished{Start: own[unpublishedStartField] != 0, Last: int(own[unpublishedLastField])},
		ticket:      Ticket{ID: own[ticketField], Awaits: Gate(own[awaitsField]), Ordered: own[orderedField] != 0, Limited: own[limitedField] != 0},
	}
	if id := own[alarmIDField]; id != 0 {
		m.alarm = Alarm{ID: id, Due: time.Unix(int64(own[alarmSecondsField]), int64(own[alarmNanosField])).UTC()}
	}
	m.firstCreated = int64(own[firstCreatedField])
	m.bytes = int64(min(own[bytesField], math.MaxUint32))
	m.heldSince = int64(own[heldSinceField])
	m.hasAttempts = own[attemptsField] != 0
	m.key, m.knowsKey = string(texts[keyField]), texts[keyField] != nil
	m.rerun = Rerun{ID: string(texts[rerunField]), Pending: own[rerunPendingField] != 0}
	for t := range tables {
		length, start, extent := dapr[lengthField[t]], own[startField+t], own[extentField+t]
		if length > MaxRows || start > MaxRows || max(extent, own[untaggedField+t]) > 2*MaxRows {
			return metadata{}, fmt.Errorf("it gives more than %d rows for %s", MaxRows, tablePrefix[t]+"*")
		}
		m.spans[t] = span{start: int(start), length: int(length), extent: int(max(extent, start+length))}
		m.untagged[t] = int(own[untaggedField+t])
	}
	return m, nil
}
