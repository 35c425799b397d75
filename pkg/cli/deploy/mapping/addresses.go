package mapping

import (
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/resource"
)

// address is a word of a text that may name a server.
type address struct {
	// host is in lower case, without brackets. port is 0 if the text has none.
	host string
	port int
	// isHost says that a port, a scheme or "host=" shows the word to be a host.
	isHost bool
	// start and end are the place of the host with its port.
	start, end int
}

// hostInText matches a word, what may introduce it as a host, its port, and the length of a network's prefix.
var hostInText = regexp.MustCompile(`(?i)(://(?:[^/@\s]*@)?|\bhost=)?(\[[0-9a-f:]+\]|[\w.-]+)(?::(\d{1,5})\b)?(/\d{1,2}\b)?`)

// addressesIn finds the hosts of URLs, lists and connection strings alike, because each driver has its own syntax.
func addressesIn(text string) (all []address) {
	for _, match := range hostInText.FindAllStringSubmatchIndex(text, -1) {
		isIntroduced := match[2] >= 0
		a := address{host: strings.ToLower(strings.Trim(text[match[4]:match[5]], "[]")), start: match[4], end: match[5]}
		if match[6] >= 0 {
			a.port, _ = strconv.Atoi(text[match[6]:match[7]]) // it has only digits
			a.end = match[7]
		}
		a.isHost = isIntroduced || a.port != 0
		if isNetwork := match[8] >= 0 && !a.isHost && a.host != "localhost"; !isNetwork {
			all = append(all, a)
		}
	}
	return all
}

// namesFromContainers are what the containers of a developer's machine call that machine.
var namesFromContainers = []string{
	"host.docker.internal", "gateway.docker.internal", "host.containers.internal", "host.lima.internal", "host.rancher-desktop.internal",
	"docker.for.mac.localhost", "docker.for.mac.host.internal", "docker.for.win.localhost", "172.17.0.1",
}

func (a address) isLoopback() bool {
	ip, _ := netip.ParseAddr(a.host) // a name gives the zero value
	return a.host == "localhost" || ip.IsLoopback()
}

// isUnspecified is true for 0.0.0.0, on which servers listen, and which leads a client to its own machine.
func (a address) isUnspecified() bool {
	ip, _ := netip.ParseAddr(a.host)
	return ip.IsUnspecified()
}

// isLocal reports whether the address leads to the developer's machine.
func (a address) isLocal() bool {
	return a.isLoopback() || a.isUnspecified() || strings.HasSuffix(a.host, ".localhost") || slices.Contains(namesFromContainers, a.host)
}

// isShort is true for a host such as "redis", which may be a container on this machine, or a Service of the target.
func (a address) isShort() bool {
	return a.isHost && !a.isLocal() && !strings.ContainsAny(a.host, ".:") && strings.Trim(a.host, "0123456789") != ""
}

func namesThisMachine(text string) bool {
	return slices.ContainsFunc(addressesIn(text), address.isLocal)
}

// addressSetting matches the names of settings and variables whose values usually have an address.
var addressSetting = regexp.MustCompile(`(?i)(host|ur[il]|broker|server|endpoint|addr|address|connection_?string)s?$`)

func hasShortHost(name, text string) bool {
	isOnlyHost := strings.HasSuffix(strings.ToLower(name), "host")
	if isOnlyHost && !strings.Contains(text, "/") {
		text = "host=" + text
	}
	return addressSetting.MatchString(name) && slices.ContainsFunc(addressesIn(text), address.isShort)
}

// checkAddresses refuses a resource that needs a server on this machine. Its messages have no value, which may be a secret.
func (r *resources) checkAddresses(one resource.Resource) {
	h := one.Head()
	pairs, _ := references(one)
	for _, pair := range pairs {
		if pair.Value == nil || r.isGiven(h, pair.Name) {
			continue
		}
		fix := "write the server's address there"
		if isSettable(one, pair.Name) {
			fix = "give the server's address with " + valueOf(h.Name(), pair.Name) + "=VALUE"
		}
		if h.Kind == resource.KindComponent {
			fix += ", or take it from a secret"
		}
		switch text := string(*pair.Value); {
		case namesThisMachine(text):
			r.refuse("%s: %s of the %s %s names this machine, which a deployed sidecar cannot reach: %s", h.Source, pair.Name, h.Kind, h.Name(), fix)
		case hasShortHost(pair.Name, text) && !r.namesService(text):
			r.warn("%s: %s of the %s %s names a host without a domain, which the project does not provide. Unless it exists beside the project, %s",
				h.Source, pair.Name, h.Kind, h.Name(), fix)
		}
	}
}
