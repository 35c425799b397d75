package runner

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// ASP.NET Core ignores APP_PORT, and reads these variables instead. "dotnet run" overwrites the second with the address of
// its launch profile, but WebApplication prefers the first. The older hosts prefer the second.
const (
	dotnetURLs = "DOTNET_URLS"
	aspnetURLs = "ASPNETCORE_URLS"
)

// springPort is the variable for the port of Spring Boot's web server, which also ignores APP_PORT.
const springPort = "SERVER_PORT"

// PortEnv returns the variables that make an app listen on AppPort. They override the app's own settings, so they are
// only for a port that the user has not chosen.
func (o *RunOptions) PortEnv() []string {
	scheme := "http://"
	if o.AppSSL || o.AppProtocol == "https" || o.AppProtocol == "grpcs" {
		scheme = "https://"
	}
	url := scheme + appAddresses(o)[0]
	port := strconv.Itoa(o.AppPort)
	env := []string{"APP_PORT=" + port, dotnetURLs + "=" + url, aspnetURLs + "=" + url}
	if o.getsSpringPort() {
		env = append(env, springPort+"="+port)
	}
	return env
}

// getsSpringPort reports whether SERVER_PORT can stand for the app's port. The name is so common that a value of the user
// may be the port of another server. In a gRPC app, the web server would take the port from the gRPC server.
func (o *RunOptions) getsSpringPort() bool {
	if strings.HasPrefix(o.AppProtocol, "grpc") {
		return false
	}
	own := environ.Get(WithoutPortURLs(o.Env), springPort)
	return own == "" || own == strconv.Itoa(o.Isolation.FormerPort)
}

// WithoutPortURLs returns a copy of env without the variables for frameworks that PortEnv has added for an outer run. It
// keeps those that the user has set.
func WithoutPortURLs(env []string) []string {
	port := environ.Get(env, "APP_PORT")
	url := environ.Get(env, dotnetURLs)
	inherited := strings.HasSuffix(url, ":"+port) && slices.Contains(env, aspnetURLs+"="+url)
	added := []string{dotnetURLs + "=" + url, aspnetURLs + "=" + url, springPort + "=" + port}
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool { return inherited && slices.Contains(added, entry) })
}
