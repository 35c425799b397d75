package pgpool

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"regexp"
	"strings"

	"github.com/dapr/kit/logger"

	"github.com/hyperdapr/dapr/pkg/text/secrettext"
)

// inQuotes matches a value in the quotes of a connection string.
const inQuotes = `'(?:[^'\\]|\\.)*'`

var (
	// word matches keyword=value, or else anything up to the next space.
	word      = regexp.MustCompile(`([\w.]+)(?:\s+=\s*|=)(` + inQuotes + `|\S*)|\S+`)
	quoted    = regexp.MustCompile(`^` + inQuotes + `$`)
	unescaper = strings.NewReplacer(`\\`, `\`, `\'`, `'`)
)

// connectionURL returns the connection string as a URL, whose query has the single settings. pgx does not know
// hostaddr, so that is returned apart. No error quotes the connection string, because any part may be of the password.
func connectionURL(log logger.Logger, s Settings) (address *url.URL, hostAddr string, err error) {
	text := strings.TrimSpace(s.ConnectionString)
	isURL := strings.HasPrefix(text, "postgres://") || strings.HasPrefix(text, "postgresql://")
	u, values := &url.URL{Scheme: "postgres"}, url.Values{}
	if isURL {
		if u, err = url.Parse(text); err != nil || endsInPassword(u) {
			return nil, "", secrettext.Advice("connectionString is not a valid URL: percent-encode the special characters of the password, or use the setting password")
		}
		values = u.Query()
	} else {
		readKeywords(log, text, values)
	}

	host, port := withoutSpaces(s.Host), withoutSpaces(s.Port)
	if name, number, err := net.SplitHostPort(host); err == nil {
		host, port = name, cmp.Or(port, number)
	}
	for keyword, value := range map[string]string{
		"host": host, "port": port, "hostaddr": withoutSpaces(s.HostAddr), "sslrootcert": strings.TrimSpace(s.SslRootCert),
		"user": strings.TrimSpace(s.User), "dbname": strings.TrimPrefix(strings.TrimSpace(s.Database), "/"),
		"password": strings.TrimRight(s.Password, "\r\n"), // a secret from a file often ends with a line break
	} {
		if !isURL && quoted.MatchString(value) { // Dapr needs these quotes around a value with spaces
			value = unquote(value)
		}
		if value != "" {
			values.Set(keyword, value)
		}
	}
	if !isURL && len(values) == 0 {
		return nil, "", errors.New("the component names no server: set connectionString, or host")
	}
	if values.Has("dbname") { // pgx would take either of the two
		values.Del("database")
	}
	hostAddr = values.Get("hostaddr")
	values.Del("hostaddr")
	if hostAddr != "" && u.Host == "" && !values.Has("host") {
		values.Set("host", hostAddr)
	}
	u.Path = cmp.Or(u.Path, "/")
	u.RawQuery = values.Encode()
	return u, hostAddr, nil
}

// endsInPassword reports whether a slash, a question mark or a hash in the password was taken for the end of the host.
func endsInPassword(u *url.URL) bool {
	if u.User == nil && !strings.Contains(u.Host, ":") {
		return false
	}
	firstName, _, _ := strings.Cut(u.RawQuery, "=")
	return strings.Contains(u.EscapedPath()+firstName+u.Fragment, "@")
}

// readKeywords adds the values of a connection string such as "host=db password='a b'".
func readKeywords(log logger.Logger, text string, values url.Values) {
	stray := false
	for _, match := range word.FindAllStringSubmatch(text, -1) {
		if match[1] == "" {
			stray = true
			continue
		}
		values.Set(match[1], unquote(match[2]))
	}
	if stray {
		log.Warn("a part of connectionString is ignored, because it is not keyword=value: put a value with spaces in single quotes")
	}
}

func unquote(value string) string {
	if quoted.MatchString(value) {
		value = value[1 : len(value)-1]
	}
	return unescaper.Replace(value)
}

// withoutSpaces removes the spaces around the entries of a list.
func withoutSpaces(list string) string {
	entries := strings.Split(list, ",")
	for i := range entries {
		entries[i] = strings.TrimSpace(entries[i])
	}
	return strings.Join(entries, ",")
}
