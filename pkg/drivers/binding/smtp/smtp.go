// Package smtp is a binding that sends e-mails. The driver of the component library keeps the
// recipients of one e-mail for the next, so that others can get it. It also needs a module that
// is no longer maintained.
package smtp

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"mime/quotedprintable"
	"net"
	"net/mail"
	"net/netip"
	"net/smtp"
	"net/textproto"
	"os"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dapr/components-contrib/bindings"
	contribmetadata "github.com/dapr/components-contrib/metadata"
	"github.com/dapr/kit/logger"
	kitmetadata "github.com/dapr/kit/metadata"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/runtime/errclass"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// settings are the component's metadata. The metadata of a call can replace those of the
// e-mail.
type settings struct {
	Host          string `mapstructure:"host"`
	Port          int    `mapstructure:"port"`
	User          string `mapstructure:"user"`
	Password      string `mapstructure:"password"`
	SkipTLSVerify bool   `mapstructure:"skipTLSVerify"`
	EmailFrom     string `mapstructure:"emailFrom"`
	EmailTo       string `mapstructure:"emailTo"`
	EmailCC       string `mapstructure:"emailCC"`
	EmailBCC      string `mapstructure:"emailBCC"`
	Subject       string `mapstructure:"subject"`
	Priority      string `mapstructure:"priority"`
}

// Binding implements bindings.OutputBinding.
type Binding struct {
	settings settings
	log      logger.Logger
	// noLogin warns once that the server offers no authentication.
	noLogin sync.Once
}

// New returns a binding that is not open yet.
func New(log logger.Logger) bindings.OutputBinding { return &Binding{log: log} }

// Init reads the component's metadata. It does not connect to the server.
func (b *Binding) Init(_ context.Context, meta bindings.Metadata) error {
	if err := kitmetadata.DecodeMetadata(meta.Properties, &b.settings); err != nil {
		return err
	}
	switch s := b.settings; {
	case s.Host == "" || s.Port == 0:
		return errors.New("metadata host and port are required: the address of the mail server")
	case (s.User == "") != (s.Password == ""):
		return secrettext.Advice("metadata user and password must both be set, or none of them")
	}
	return nil
}

// Operations returns the operations.
func (b *Binding) Operations() []bindings.OperationKind {
	return []bindings.OperationKind{bindings.CreateOperation}
}

// Invoke sends one e-mail. The data is its text in HTML.
func (b *Binding) Invoke(ctx context.Context, req *bindings.InvokeRequest) (*bindings.InvokeResponse, error) {
	s := b.settings // a copy: the next e-mail has other recipients
	for name, field := range map[string]*string{
		"emailFrom": &s.EmailFrom, "emailTo": &s.EmailTo, "emailCC": &s.EmailCC, "emailBCC": &s.EmailBCC, "subject": &s.Subject, "priority": &s.Priority,
	} {
		if value := req.Metadata[name]; value != "" {
			*field = value
		}
	}
	from, recipients, message, err := s.compose(req.Data)
	if err != nil {
		return nil, errclass.Mistake.Mark(err)
	}
	return nil, b.send(ctx, from, recipients, message)
}

// compose returns the e-mail with the addresses of its sender and recipients.
func (s *settings) compose(data []byte) (from string, recipients []string, message []byte, err error) {
	var out bytes.Buffer
	for _, list := range []struct{ header, name, value string }{
		{"From", "emailFrom", s.EmailFrom}, {"To", "emailTo", s.EmailTo}, {"Cc", "emailCC", s.EmailCC}, {"", "emailBCC", s.EmailBCC},
	} {
		var shown []string
		for one := range strings.SplitSeq(list.value, ";") {
			if strings.TrimSpace(one) == "" {
				continue
			}
			addresses, err := mail.ParseAddressList(one) // with commas, as e-mail programs write it
			if err != nil {
				return "", nil, nil, fmt.Errorf("metadata %s %q is not an e-mail address: %w", list.name, one, err)
			}
			for _, address := range addresses {
				shown = append(shown, address.String())
				if list.header == "From" {
					from = address.Address
				} else {
					recipients = append(recipients, address.Address)
				}
			}
		}
		if len(shown) > 0 && list.header != "" {
			out.WriteString(fold(list.header, strings.Join(shown, ", ")))
		}
	}
	priority := 3
	if s.Priority != "" {
		priority, err = strconv.Atoi(s.Priority)
	}
	switch {
	case from == "":
		return "", nil, nil, errors.New("metadata emailFrom is missing: the address of the sender")
	case s.EmailTo == "":
		return "", nil, nil, errors.New("metadata emailTo is missing: the address of the recipient")
	case s.Subject == "":
		return "", nil, nil, errors.New("metadata subject is missing")
	case err != nil || priority < 1 || priority > 5:
		return "", nil, nil, fmt.Errorf("metadata priority %q is not a number from 1 to 5", s.Priority)
	}
	out.WriteString(subjectField(s.Subject))
	fmt.Fprintf(&out, "Message-ID: <%s@%s>\r\nX-Priority: %d\r\nDate: %s\r\nMIME-Version: 1.0\r\n"+
		"Content-Type: text/html; charset=UTF-8\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n",
		rand.Text(), from[strings.LastIndex(from, "@")+1:], priority, time.Now().Format(time.RFC1123Z))
	var text string
	if json.Unmarshal(data, &text) != nil { // over gRPC, the data is not JSON
		text = string(data)
	}
	body := quotedprintable.NewWriter(&out)
	_, _ = body.Write([]byte(text)) // a buffer accepts everything
	_ = body.Close()
	return from, recipients, out.Bytes(), nil
}

func (b *Binding) send(ctx context.Context, from string, recipients []string, message []byte) error {
	s := &b.settings
	conn, err := deadpeer.Dial(ctx, "tcp", net.JoinHostPort(strings.Trim(s.Host, "[]"), strconv.Itoa(s.Port)))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	config := &tls.Config{ServerName: s.Host, MinVersion: tls.VersionTLS12, InsecureSkipVerify: s.SkipTLSVerify} //nolint:gosec // the user asks for it
	const alwaysTLS = 465
	if s.Port == alwaysTLS {
		conn = tls.Client(conn, config)
	}
	client, err := smtp.NewClient(conn, s.Host)
	if err != nil {
		return err
	}
	if err := client.Hello(clientName(conn.LocalAddr())); err != nil {
		return err
	}
	if offered, _ := client.Extension("STARTTLS"); offered && s.Port != alwaysTLS {
		if err := client.StartTLS(config); err != nil {
			return err
		}
	}
	if err := b.authenticate(client); err != nil {
		return err
	}
	if err := client.Mail(from); err != nil {
		return err
	}
	for _, r := range recipients {
		if err := client.Rcpt(r); err != nil {
			if reply, ok := errors.AsType[*textproto.Error](err); ok && reply.Code >= 550 { // such as an unknown mailbox
				err = errclass.Rejected.Mark(err)
			}
			return fmt.Errorf("recipient %s: %w", r, err)
		}
	}
	w, err := client.Data()
	if err != nil {
		return err
	}
	if _, err := w.Write(message); err != nil {
		return err
	}
	if err := w.Close(); err != nil {
		return err
	}
	_ = client.Quit() // the server has the e-mail already
	return nil
}

// clientName returns the name for EHLO: the full name of this host, or else its address (RFC 5321,
// 4.1.4). Many servers refuse "localhost" and other names without a domain.
func clientName(local net.Addr) string {
	if name, err := os.Hostname(); err == nil && strings.Contains(name, ".") && !strings.HasPrefix(name, "localhost.") {
		return name
	}
	address, _ := netip.ParseAddrPort(local.String()) // that of a TCP connection is valid
	if ip := address.Addr(); ip.Is6() {
		return "[IPv6:" + ip.WithZone("").String() + "]"
	}
	return "[" + address.Addr().String() + "]"
}

// authenticate logs in, unless the component has no user or the server offers no authentication, as mail catchers do.
func (b *Binding) authenticate(client *smtp.Client) error {
	if b.settings.User == "" {
		return nil
	}
	if offered, _ := client.Extension("AUTH"); offered {
		return client.Auth(b.settings.auth(client))
	}
	if b.log != nil {
		b.noLogin.Do(func() {
			b.log.Warn("the mail server offers no authentication, so the settings user and password are not used")
		})
	}
	return nil
}

// auth returns the authentication that the server offers. Some offer only LOGIN.
func (s *settings) auth(client *smtp.Client) smtp.Auth {
	plain := smtp.PlainAuth("", s.User, s.Password, s.Host)
	if _, offered := client.Extension("AUTH"); strings.Contains(offered, "LOGIN") && !strings.Contains(offered, "PLAIN") {
		return login{plain, s.User, s.Password}
	}
	return plain
}

// login is the authentication LOGIN: the server asks for the user and then for the password.
type login struct {
	smtp.Auth      // refuses to send the password without TLS
	user, password string
}

// Start implements smtp.Auth.
func (l login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	_, _, err := l.Auth.Start(server)
	return "LOGIN", nil, err
}

// Next implements smtp.Auth.
func (l login) Next(question []byte, more bool) ([]byte, error) {
	switch {
	case !more:
		return nil, nil
	case strings.HasPrefix(strings.ToLower(string(question)), "user"):
		return []byte(l.user), nil
	}
	return []byte(l.password), nil
}

// GetComponentMetadata returns the names of the component's metadata.
func (b *Binding) GetComponentMetadata() (names contribmetadata.MetadataMap) {
	_ = contribmetadata.GetMetadataInfoFromStructType(reflect.TypeFor[settings](), &names, contribmetadata.BindingType) // fails only without a struct
	return names
}

// Close does nothing: each e-mail has its own connection.
func (b *Binding) Close() error { return nil }
