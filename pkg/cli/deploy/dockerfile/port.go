package dockerfile

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

func (s *Stage) expose(words []string) {
	for _, word := range words {
		if port, err := strconv.Atoi(strings.TrimSuffix(word, "/tcp")); err == nil {
			s.Exposed = append(s.Exposed, port)
		}
	}
}

// portOption matches the options with which a command tells a server where to listen. "-p" and "-l" have too many meanings.
var portOption = regexp.MustCompile(`(?:\s(?:--port|--?D?server\.port)[ =]|\s(?:-b|--bind|--listen|--urls|runserver)[ =](?:\S*:)?)(\d{2,5})(?:\s|$)`)

// defaultPorts has the servers that read no APP_PORT and no file of their own accord, with the ports that they use without an option.
var defaultPorts = map[string]int{"uvicorn": 8000, "hypercorn": 8000, "fastapi": 8000, "flask": 5000, "streamlit": 8501}

var (
	// configured matches a command whose server may get its port from a file, a variable or -p, or that starts several programs.
	configured = regexp.MustCompile(`\s(-c|--config)[ =]\S+\.(py|toml)|[$&;]|\s-p\b`)
	// serverSettings matches the files that can give a web server another port.
	serverSettings = regexp.MustCompile(`(?i)conf|nginx|caddyfile|template`)
	// webServers matches the base images that listen on port 80, unless the Dockerfile configures another.
	webServers = regexp.MustCompile(`(^|/)(nginx|httpd|caddy)([:@]|$)|(^|/)php:.*apache`)
)

// Port returns the port on which the image's own command listens, or 0 if the app's code decides that.
func (s *Stage) Port() int {
	command := s.commandLine()
	if match := portOption.FindStringSubmatch(command); match != nil {
		port, _ := strconv.Atoi(match[1]) // it has only digits
		return port
	}
	usual := 0
	for word := range strings.FieldsSeq(command) {
		usual = cmp.Or(usual, defaultPorts[path.Base(word)])
	}
	if webServers.MatchString(s.Base) {
		usual = 80
	}
	switch {
	case usual == 0 || s.mayChoosePort():
		return 0
	case len(s.Exposed) == 0 || slices.Contains(s.Exposed, usual):
		return usual
	}
	return s.Exposed[0]
}

// mayChoosePort reports whether the stage has anything that can replace the default port of a server.
func (s *Stage) mayChoosePort() bool {
	variable := cmp.Or(s.Variable("FLASK_RUN_PORT"), s.Variable("UVICORN_PORT"), s.Variable("STREAMLIT_SERVER_PORT"))
	hasSettings := webServers.MatchString(s.Base) && slices.ContainsFunc(s.Sources, serverSettings.MatchString)
	return variable != "" || hasSettings || configured.MatchString(s.commandLine())
}
