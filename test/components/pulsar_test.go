package components

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/hyperdapr/dapr/test/helpers/servers"
)

// The commands of Pulsar's binary protocol. The number of each is also that of its field in the envelope.
const (
	pulsarConnect         = 2
	pulsarConnected       = 3
	pulsarSubscribe       = 4
	pulsarProducer        = 5
	pulsarSend            = 6
	pulsarReceipt         = 7
	pulsarMessage         = 9
	pulsarFlow            = 11
	pulsarSuccess         = 13
	pulsarCloseProducer   = 15
	pulsarCloseConsumer   = 16
	pulsarProducerSuccess = 17
	pulsarPing            = 18
	pulsarPong            = 19
	pulsarRedeliver       = 20
	pulsarPartitions      = 21
	pulsarPartitionsReply = 22
	pulsarLookup          = 23
	pulsarLookupReply     = 24
)

// servePulsar returns a cable to a mock broker. It calls sent with each message, and passes the events of a connection
// to the last consumer of the same connection, once that has asked for messages: the client drops those that come earlier.
func servePulsar(t *testing.T, sent func(payload []byte)) *servers.Cable {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	cable := servers.NewCable(t, listener.Addr().String())
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			go speakPulsar(conn, cable.Address, sent) // ends when the client closes the connection
		}
	}()
	return cable
}

func speakPulsar(conn net.Conn, address string, sent func([]byte)) {
	defer conn.Close()
	var consumer, entry uint64
	var last []byte
	var flowing bool
	var waiting [][2][]byte // the command and the payload of each message for the consumer
	write := func(kind protowire.Number, body, payload []byte) {
		command := slices.Concat(number(1, uint64(kind)), field(kind, body))
		sizes := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(4+len(command)+len(payload))), uint32(len(command)))
		_, _ = conn.Write(slices.Concat(sizes, command, payload)) // the next read fails too
	}
	id := func() []byte { return slices.Concat(number(1, 1), number(2, entry)) }
	for {
		var size uint32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}
		end := 4 + binary.BigEndian.Uint32(frame)
		envelope, body := decode(frame[4:end])
		in, _ := decode(body)
		switch envelope[1] {
		case pulsarConnect:
			write(pulsarConnected, field(1, []byte("mock")), nil)
		case pulsarPing:
			write(pulsarPong, nil, nil)
		case pulsarPartitions:
			write(pulsarPartitionsReply, slices.Concat(number(1, 0), number(2, in[2])), nil)
		case pulsarLookup:
			write(pulsarLookupReply, slices.Concat(field(1, []byte("pulsar://"+address)), number(3, 1), number(4, in[2])), nil)
		case pulsarProducer:
			write(pulsarProducerSuccess, slices.Concat(number(1, in[3]), field(2, []byte("producer"))), nil)
		case pulsarSubscribe:
			consumer, flowing, waiting = in[4], false, nil
			write(pulsarSuccess, number(1, in[5]), nil)
		case pulsarFlow:
			flowing = true
		case pulsarCloseProducer, pulsarCloseConsumer:
			write(pulsarSuccess, number(1, in[2]), nil)
		case pulsarSend:
			entry, last = entry+1, frame[end:]
			sent(last)
			write(pulsarReceipt, slices.Concat(number(1, in[1]), number(2, in[2]), field(3, id())), nil)
			fallthrough
		case pulsarRedeliver:
			if consumer != 0 {
				waiting = append(waiting, [2][]byte{slices.Concat(number(1, consumer), field(2, id())), last})
			}
		}
		for ; flowing && len(waiting) > 0; waiting = waiting[1:] {
			write(pulsarMessage, waiting[0][0], waiting[0][1])
		}
	}
}

func number(n protowire.Number, value uint64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(nil, n, protowire.VarintType), value)
}

func field(n protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, n, protowire.BytesType), value)
}

// decode returns the numbers of a protobuf message, and its last field with bytes.
func decode(message []byte) (numbers map[protowire.Number]uint64, last []byte) {
	numbers = make(map[protowire.Number]uint64)
	for len(message) > 0 {
		n, kind, size := protowire.ConsumeTag(message)
		message = message[size:]
		if kind == protowire.VarintType {
			numbers[n], size = protowire.ConsumeVarint(message)
		} else {
			last, size = protowire.ConsumeBytes(message)
		}
		message = message[size:]
	}
	return numbers, last
}
