package testapi

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// serversFile has a line for each server that apps may invoke by URL. Without the file, there is none.
	serversFile = "servers"
	// urlsFile has a line for each app and each other server that it has tried to invoke. A reset keeps it.
	urlsFile = "urls"
	// maxURLsFile limits urlsFile, in bytes. Further servers are not recorded, and so cause no warning.
	maxURLsFile = 16 << 10
)

// ServerOf returns a URL without its path and its password, as in "https://bank.example:8443".
func ServerOf(address string) (string, error) {
	u, err := url.Parse(address)
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https"}, u.Scheme) {
		return "", errors.New("a URL must be like https://host or http://host:port") // the address may have a password
	}
	return serverOf(u), nil
}

func serverOf(u *url.URL) string { return strings.ToLower(u.Scheme + "://" + u.Host) }

// RefusalOf returns the error of a call of a server that is not allowed.
func RefusalOf(server string) error {
	return fmt.Errorf(`a test does not call the real server %[1]s: add --real %[1]s to "dapr test", or invoke an HTTPEndpoint by its name, which has a mock`, server)
}

// AllowServers lets the apps invoke these results of ServerOf. One without a port stands for all ports of its host.
func (w *World) AllowServers(servers []string) error {
	return os.WriteFile(filepath.Join(w.dir, serversFile), []byte(strings.Join(servers, "\n")), 0o600)
}

// CheckURL returns an error unless the run allows calls of the server in a URL.
func (m *Mode) CheckURL(u *url.URL) error {
	text, _ := os.ReadFile(filepath.Join(m.world.dir, serversFile)) // without the file, nothing is allowed
	allowed := strings.Fields(string(text))
	server := serverOf(u)
	if slices.Contains(allowed, server) || slices.Contains(allowed, strings.TrimSuffix(server, ":"+u.Port())) {
		return nil
	}
	m.world.noteRefusal(m.self.AppID, server)
	return RefusalOf(server)
}

func (w *World) noteRefusal(appID, server string) {
	name, line := filepath.Join(w.dir, urlsFile), "\n"+appID+" "+server+"\n"
	if known, _ := os.ReadFile(name); len(known) > maxURLsFile || strings.Contains(string(known), line) { // it is missing at first
		return
	}
	// The call fails in any case, and is also in the record.
	if file, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600); err == nil {
		_, _ = file.WriteString(line)
		_ = file.Close()
	}
}

// RefusedURLs returns the servers that apps could not invoke by URL, as pairs of an app id and a URL, the oldest first.
func (w *World) RefusedURLs() (all [][2]string) {
	text, _ := os.ReadFile(filepath.Join(w.dir, urlsFile)) // it is missing at first
	for line := range strings.Lines(string(text)) {
		if app, server, ok := strings.Cut(line, " "); ok && strings.HasSuffix(server, "\n") {
			all = append(all, [2]string{app, strings.TrimSpace(server)})
		}
	}
	return all
}
