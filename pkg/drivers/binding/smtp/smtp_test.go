package smtp_test

import (
	"bufio"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"net/textproto"
	"strings"
	"testing"

	"github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/stretchr/testify/require"

	"github.com/hyperdapr/dapr/pkg/drivers/binding/smtp"
)

const password = "s3 cr@t"

// received is an e-mail with the addresses that the client has named outside of it.
type received struct {
	commands []string
	message  *mail.Message
	text     string // as it was sent, with \n at the end of each line
}

// server accepts e-mails and the authentication LOGIN.
func server(t *testing.T) (port string, mails <-chan received) {
	t.Helper()
	return serverWith(t, nil)
}

// serverWith also offers STARTTLS, unless config is nil.
func serverWith(t *testing.T, config *tls.Config) (port string, mails <-chan received) {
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
			go serve(conn, config, out)
		}
	}()
	_, port, err = net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	return port, out
}

func serve(conn net.Conn, config *tls.Config, out chan<- received) {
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
		case strings.HasPrefix(line, "EHLO") && config != nil:
			fmt.Fprint(conn, "250-hello\r\n250 STARTTLS\r\n")
		case line == "STARTTLS":
			fmt.Fprint(conn, "220 go on\r\n")
			conn = tls.Server(conn, config)
			config = nil
			in = textproto.NewReader(bufio.NewReader(conn))
		case strings.HasPrefix(line, "EHLO"):
			fmt.Fprint(conn, "250-hello\r\n250 AUTH LOGIN\r\n")
		case line == "AUTH LOGIN":
			fmt.Fprint(conn, "334 VXNlcm5hbWU6\r\n")
		case line == "YW5u": // ann
			fmt.Fprint(conn, "334 UGFzc3dvcmQ6\r\n")
		case line == base64.StdEncoding.EncodeToString([]byte(password)):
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
		"host": "localhost", "port": port, "user": "ann", "password": password, "emailFrom": "Ann <ann@example.com>", "subject": "Order",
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

// Settings of bindings.smtp: host, port, user, password, skipTLSVerify, emailFrom, emailTo, emailCC, emailBCC, subject, priority.
func TestSettings(t *testing.T) {
	certificates := httptest.NewTLSServer(nil)
	certificates.Close()
	port, mails := serverWith(t, certificates.TLS)
	send := func(skip string) error {
		b := smtp.New(nil)
		require.NoError(t, b.Init(t.Context(), bindings.Metadata{Base: contribmetadata.Base{Properties: map[string]string{
			"host": "127.0.0.1", "port": port, "user": "ann", "password": password, "skipTLSVerify": skip, "subject": "Order", "priority": "2",
			"emailFrom": "ann@example.com", "emailTo": `a@example.com, "B, C" <b@example.com>`, "emailCC": "c@example.com", "emailBCC": "d@example.com",
		}}}))
		_, err := b.Invoke(t.Context(), &bindings.InvokeRequest{Data: []byte("12345678901234567891")})
		return err
	}
	require.ErrorContains(t, send("false"), "certificate")
	require.NoError(t, send("true"))
	r := <-mails
	require.Subset(t, r.commands, []string{
		"STARTTLS", "YW5u", "MAIL FROM:<ann@example.com>", "RCPT TO:<a@example.com>", "RCPT TO:<b@example.com>", "RCPT TO:<c@example.com>", "RCPT TO:<d@example.com>",
	})
	h := r.message.Header
	require.Equal(t, []string{"<c@example.com>", "Order", "2"}, []string{h.Get("Cc"), h.Get("Subject"), h.Get("X-Priority")})
	require.NotContains(t, r.text, "d@example.com")
	require.Contains(t, r.text, "12345678901234567891")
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

func TestAServerWithoutAuthenticationGetsNoLogin(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	mails := make(chan received, 1)
	go func() {
		if conn, err := l.Accept(); err == nil {
			serve(withoutAuth{conn}, nil, mails)
		}
	}()
	_, port, err := net.SplitHostPort(l.Addr().String())
	require.NoError(t, err)
	_, err = open(t, port).Invoke(t.Context(), &bindings.InvokeRequest{Metadata: map[string]string{"emailFrom": "a@example.com", "emailTo": "b@example.com", "subject": "s"}})
	require.NoError(t, err)
	require.NotContains(t, strings.Join((<-mails).commands, " "), "AUTH")
}

// withoutAuth is the connection of a server that does not offer authentication.
type withoutAuth struct{ net.Conn }

func (c withoutAuth) Write(p []byte) (int, error) {
	return c.Conn.Write([]byte(strings.Replace(string(p), "AUTH LOGIN", "8BITMIME", 1)))
}
