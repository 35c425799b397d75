package wire

import (
	"net/http"

	"github.com/hyperdapr/dapr/pkg/runtime/app"
)

// FirstRequest returns the first InternalInvokeRequestStream of a call.
func FirstRequest(r *app.Request) *[]byte {
	return first(sizeRequest(r, nil), r.Data, func(b []byte) []byte { return appendRequest(b, r, nil) })
}

// FirstResponse returns the first InternalInvokeResponseStream of a call.
func FirstResponse(r *app.Response) *[]byte {
	return first(sizeResponse(r, nil), r.Data, func(b []byte) []byte { return appendResponse(b, r, nil) })
}

// first encodes a head of n bytes, and data as payload 0 if there is any.
func first(n int, data []byte, appendHead func([]byte) []byte) *[]byte {
	payload := sizeField(payloadData, len(data))
	b := NewBuffer(0, sizeField(streamHead, n)+sizeField(streamPayload, payload))
	*b = appendHead(appendLen(*b, streamHead, n))
	if len(data) > 0 {
		*b = appendLen(*b, streamPayload, payload)
		*b = append(appendLen(*b, payloadData, len(data)), data...)
	}
	return b
}

// BeforeChunk returns a message of a stream with only a payload, up to the payload's n bytes of data.
// They are the last field, so that they need not be copied.
func BeforeChunk(seq uint64, n int) []byte {
	b := make([]byte, 0, 32)
	b = appendLen(b, streamPayload, sizeVarint(payloadSeq, seq)+sizeField(payloadData, n))
	b = appendVarint(b, payloadSeq, seq)
	return appendLen(b, payloadData, n)
}

// AfterChunks returns the message of a stream that follows the last chunk of a body with a trailer.
func AfterChunks(seq uint64, trailer http.Header) []byte {
	b := appendLen(nil, streamPayload, sizeVarint(payloadSeq, seq))
	return AppendTrailer(appendVarint(b, payloadSeq, seq), trailer)
}

// Part is an InternalInvokeRequestStream or InternalInvokeResponseStream, which have the same fields.
// The first message of a stream has a head and may have a payload. The others have only a payload.
type Part struct {
	Head                string // the encoded request or response
	HasHead, HasPayload bool
	Seq                 uint64
	Data                []byte // the payload, in the memory of the parsed message
}

// Parse replaces p with a received message.
func (p *Part) Parse(message []byte) error {
	*p = Part{}
	for f, err := range fields(message) {
		if err != nil {
			return err
		}
		switch f.num {
		case streamHead:
			p.Head, p.HasHead = string(f.data), true
		case streamPayload:
			if err := p.parsePayload(f.data); err != nil {
				return err
			}
		}
	}
	return nil
}

func (p *Part) parsePayload(b []byte) error {
	p.HasPayload = true
	for f, err := range fields(b) {
		if err != nil {
			return err
		}
		switch f.num {
		case payloadData:
			p.Data = f.data
		case payloadSeq:
			p.Seq = f.value
		}
	}
	return nil
}
