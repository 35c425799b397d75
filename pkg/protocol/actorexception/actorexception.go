// Package actorexception turns the exception in the response of an actor into text. A typed actor of the .NET SDK
// sends its exception in the binary XML of [MC-NBFX], as an element with the children Message and Type.
package actorexception

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Header marks a response with the status 200 whose body is an exception.
const Header = "X-Daprerrorresponseheader"

// The starts of elements. Each is the record type ShortElement, the length of the name, and the name.
const (
	rootStart    = "\x40\x18ActorInvokeExceptionData"
	messageStart = "\x40\x07Message"
	typeStart    = "\x40\x04Type"
)

// endsElement is set in the type of a text record that also ends its element. After a long text, the end has its own record.
const endsElement = 1

// textRecords describes the types of records that have a text.
var textRecords = map[byte]struct {
	// lengthSize is the number of bytes in the little-endian length that precedes the text.
	lengthSize int
	isUTF16    bool
}{
	0x98: {1, false}, 0x9a: {2, false}, 0x9c: {4, false},
	0xb6: {1, true}, 0xb8: {2, true}, 0xba: {4, true},
}

// Text returns the exception in the body of a response that has the Header, such as
// "System.InvalidOperationException: out of stock". A body that is text already is returned as it is.
func Text(body []byte) string {
	children, isBinaryXML := bytes.CutPrefix(body, []byte(rootStart))
	if isBinaryXML {
		message, rest := element(children, messageStart)
		if name, _ := element(rest, typeStart); name != "" {
			return strings.TrimSuffix(name+": "+message, ": ")
		}
	}
	if isBinaryXML || !utf8.Valid(body) {
		return fmt.Sprintf("an exception in a binary format (%d bytes): see the app's log", len(body))
	}
	return string(body)
}

// element returns the text of the first element with a start, and the bytes after it. If there is no such text, it
// returns "" and all of data.
func element(data []byte, start string) (text string, rest []byte) {
	_, rest, _ = bytes.Cut(data, []byte(start))
	if len(rest) == 0 {
		return "", data
	}
	record, isText := textRecords[rest[0]&^endsElement]
	rest = rest[1:]
	if !isText || len(rest) < record.lengthSize {
		return "", data
	}
	var padded [8]byte
	copy(padded[:], rest[:record.lengthSize])
	length := binary.LittleEndian.Uint64(padded[:])
	rest = rest[record.lengthSize:]
	if length > uint64(len(rest)) {
		return "", data
	}
	if record.isUTF16 {
		return decodeUTF16(rest[:length]), rest[length:]
	}
	return strings.ToValidUTF8(string(rest[:length]), "\uFFFD"), rest[length:]
}

func decodeUTF16(data []byte) string {
	units := make([]uint16, len(data)/2)
	for i := range units {
		units[i] = binary.LittleEndian.Uint16(data[2*i:])
	}
	return string(utf16.Decode(units))
}
