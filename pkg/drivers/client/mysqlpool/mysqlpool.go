// Package mysqlpool connects the state store and the binding to MySQL or MariaDB.
package mysqlpool

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/dapr/kit/logger"
	"github.com/go-sql-driver/mysql"

	"github.com/hyperdapr/dapr/pkg/network/deadpeer"
	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// customTLS matches the parameter with which Dapr's users refer to pemPath. The client library has one such name for
// the whole process, so components with different certificates could not use it.
var customTLS = regexp.MustCompile(`([?&])tls=custom(&[^/]*)?$`)

// Parse reads a data source name, which is the value of the setting. pemPath may be empty. No error quotes a part of the name.
func Parse(log logger.Logger, setting, source, pemPath string) (*mysql.Config, error) {
	source = strings.TrimSpace(source)
	onlyPEM := pemPath != "" && customTLS.MatchString(source)
	if onlyPEM {
		source = customTLS.ReplaceAllString(source, "${1}tls=true${2}")
	}
	config, err := mysql.ParseDSN(source)
	if err != nil || source == "" {
		return nil, fmt.Errorf("%s is not valid: %w", setting,
			secrettext.Advice("write it as user:password@tcp(host:3306)/database?name=value, with tls=custom only if pemPath is set"))
	}
	config.Logger = debugLog{log}
	if pemPath == "" {
		return config, nil
	}
	pem, err := os.ReadFile(pemPath)
	if err != nil {
		return nil, fmt.Errorf("read pemPath: %w", err)
	}
	roots, err := x509.SystemCertPool()
	if onlyPEM || err != nil {
		roots = x509.NewCertPool()
	}
	if !roots.AppendCertsFromPEM(pem) {
		return nil, errors.New("the file in pemPath has no certificate in PEM format")
	}
	if config.TLS == nil || config.TLS.InsecureSkipVerify {
		log.Warnf("pemPath has no effect: add the parameter tls=custom to %s", setting)
		return config, nil
	}
	config.TLS.RootCAs = roots
	return config, nil
}

// Names reports whether a data source name has a parameter. mysql.Config cannot tell a false one from a missing one.
func Names(source, parameter string) bool {
	_, query, _ := strings.Cut(source[strings.LastIndexByte(source, '/')+1:], "?")
	return strings.Contains("&"+query, "&"+parameter+"=")
}

// These are before the name of a network whose connections notice a silent server. The second is for a data source name
// with a timeout, which the client applies through the context.
const (
	watched = "watched-"
	patient = "patient-"
)

// The client takes dialers only through a table of the process. Names of our own leave its other users alone.
func init() {
	for _, network := range []string{"tcp", "tcp4", "tcp6"} {
		mysql.RegisterDialContext(watched+network, func(ctx context.Context, address string) (net.Conn, error) {
			return deadpeer.Dial(ctx, network, address)
		})
		mysql.RegisterDialContext(patient+network, func(ctx context.Context, address string) (net.Conn, error) {
			return deadpeer.PatientDialer{}.DialContext(ctx, network, address)
		})
	}
}

// Open returns a pool, which connects on its first use.
func Open(config *mysql.Config) (*sql.DB, error) {
	if strings.HasPrefix(config.Net, "tcp") {
		prefix := watched
		if config.Timeout > 0 {
			prefix = patient
		}
		config = config.Clone()
		config.Net = prefix + config.Net
	}
	connector, err := mysql.NewConnector(config)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

// Stale reports whether an error suggests that the connections of its pool lead to a server that hangs, or is no longer
// the primary. The client's rejectReadOnly would repeat statements, and replace the server's error with "bad connection".
func Stale(err error) bool {
	const galeraNotReady, optionPrevents, readOnlyTransaction, readOnlyMode = 1047, 1290, 1792, 1836
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return slices.Contains([]uint16{galeraNotReady, optionPrevents, readOnlyTransaction, readOnlyMode}, e.Number)
	}
	return errors.Is(err, context.DeadlineExceeded)
}

// debugLog takes the messages about broken connections, which the client library writes to the standard error otherwise.
type debugLog struct{ log logger.Logger }

func (l debugLog) Print(v ...any) { l.log.Debug(v...) }
