package smtp_test

import (
	"bufio"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/runtime/binding/smtp"
)

// received is an e-mail with the addresses that the client has named outside of it.
type received struct {
	commands []string
	message  *mail.Message
	text     string // as it was sent, with \n at the end of each line
}

// server accepts e-mails and the authentication LOGIN.
func server(t *testing.T) (port string, mails <-chan received) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	out := make(chan received, 10)
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go serve(conn, out)
		}
	}()
	_, port, err = net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return port, out
}

func serve(conn net.Conn, out chan<- received) {
	defer conn.Close()
	fmt.Fprint(conn, "220 ready\r\n")
	var r received
	in := textproto.NewReader(bufio.NewReader(conn))
	for {
		line, err := in.ReadLine()
		if err != nil {
			return
		}
		r.commands = append(r.commands, line)
		switch {
		case strings.HasPrefix(line, "EHLO"):
			fmt.Fprint(conn, "250-hello\r\n250 AUTH LOGIN\r\n")
		case line == "AUTH LOGIN":
			fmt.Fprint(conn, "334 VXNlcm5hbWU6\r\n")
		case line == "YW5u": // ann
			fmt.Fprint(conn, "334 UGFzc3dvcmQ6\r\n")
		case line == "czNjcmV0": // s3cret
			fmt.Fprint(conn, "235 welcome\r\n")
		case line == "DATA":
			fmt.Fprint(conn, "354 go on\r\n")
			text, err := in.ReadDotBytes()
			if err != nil {
				return
			}
			r.text = string(text)
			if r.message, err = mail.ReadMessage(strings.NewReader(r.text)); err != nil {
				return
			}
			body, err := io.ReadAll(quotedprintable.NewReader(r.message.Body))
			if err != nil {
				return
			}
			r.message.Body = strings.NewReader(string(body))
			out <- r
			fmt.Fprint(conn, "250 thanks\r\n")
		default:
			fmt.Fprint(conn, "250 ok\r\n")
		}
	}
}

func open(t *testing.T, port string) bindings.OutputBinding {
	t.Helper()
	b := smtp.New(nil)
	require.NoError(t, b.Init(t.Context(), bindings.Metadata{Base: contribmetadata.Base{Properties: map[string]string{
		"host": "localhost", "port": port, "user": "ann", "password": "s3cret", "emailFrom": "Ann <ann@example.com>", "subject": "Order",
	}}}))
	return b
}

func TestSend(t *testing.T) {
	port, mails := server(t)
	b := open(t, port)
	_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Data: []byte(`"<b>T\u00e9a</b>\n.\n"`), Metadata: map[string]string{
		"emailTo": "bob@example.com; Eve Ö <eve@example.com>;", "emailBCC": "hidden@example.com", "subject": "Tée\r\nBcc: other@example.com", "priority": "1",
	}})
	require.NoError(t, err)
	r := <-mails
	for _, recipient := range []string{"bob", "eve", "hidden"} {
		require.Contains(t, r.commands, "RCPT TO:<"+recipient+"@example.com>")
	}
	require.Len(t, r.commands, 9, "EHLO, three for AUTH, MAIL, three times RCPT, DATA")
	require.Regexp(t, `^EHLO (\[127\.0\.0\.1\]|\[IPv6:::1\]|[\w-]+(\.[\w-]+)+)$`, r.commands[0])
	h := r.message.Header
	to, err := h.AddressList("To")
	require.NoError(t, err)
	require.Equal(t, []*mail.Address{{Address: "bob@example.com"}, {Name: "Eve Ö", Address: "eve@example.com"}}, to)
	subject, err := new(mime.WordDecoder).DecodeHeader(h.Get("Subject"))
	require.NoError(t, err)
	require.Equal(t, "Tée\r\nBcc: other@example.com", subject)
	require.Empty(t, h.Get("Bcc"))
	require.Equal(t, "1", h.Get("X-Priority"))
	body, err := io.ReadAll(r.message.Body)
	require.NoError(t, err)
	require.Equal(t, "<b>Téa</b>\n.\n", string(body))

	_, err = b.Invoke(t.Context(), &bindings.InvokeRequest{Data: []byte("x")})
	require.ErrorContains(t, err, "emailTo is missing", "the recipients are those of one e-mail")
}

func TestInvalidMetadata(t *testing.T) {
	b := open(t, "1")
	for want, metadata := range map[string]map[string]string{
		`emailTo "nobody" is not an e-mail address`:       {"emailTo": "nobody"},
		`emailTo "a@b>\r\nDATA" is not an e-mail address`: {"emailTo": "a@b>\r\nDATA"},
		`priority "9" is not a number from 1 to 5`:        {"emailTo": "a@b", "priority": "9"},
	} {
		_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Metadata: metadata})
		require.ErrorContains(t, err, want)
	}
}

func TestLongSubjects(t *testing.T) {
	port, mails := server(t)
	b := open(t, port)
	ids := make(map[string]bool)
	for _, subject := range []string{
		"Order", strings.Repeat("ж", 160), strings.Repeat("a😀", 200), strings.Repeat("word ", 300) + "end", strings.Repeat("x", 1200), "a" + strings.Repeat(" ", 1200) + "b",
	} {
		_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Metadata: map[string]string{"emailTo": "bob@example.com", "subject": subject}})
		require.NoError(t, err)
		r := <-mails
		require.NotRegexp(t, `.{77}`, r.text, "a line is too long")
		got, err := new(mime.WordDecoder).DecodeHeader(r.message.Header.Get("Subject"))
		require.NoError(t, err)
		require.Equal(t, subject, got)
		id := r.message.Header.Get("Message-ID")
		require.Regexp(t, `^<\w+@example\.com>$`, id)
		require.NotContains(t, ids, id)
		ids[id] = true
	}
}
