package runner

import (
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/standalone/process"
)

// ASP.NET Core ignores APP_PORT, and reads these variables instead. "dotnet run" overwrites the second with the address of
// its launch profile, but WebApplication prefers the first. The older hosts prefer the second.
const (
	dotnetURLs = "DOTNET_URLS"
	aspnetURLs = "ASPNETCORE_URLS"
)

// PortEnv returns the variables that make an app listen on AppPort. They override the app's own settings, so they are
// only for a port that the user has not chosen.
func (o *RunOptions) PortEnv() []string {
	scheme := "http://"
	if o.AppSSL || o.AppProtocol == "https" || o.AppProtocol == "grpcs" {
		scheme = "https://"
	}
	url := scheme + appAddresses(o)[0]
	return []string{"APP_PORT=" + strconv.Itoa(o.AppPort), dotnetURLs + "=" + url, aspnetURLs + "=" + url}
}

// WithoutPortURLs returns a copy of env without the URLs that PortEnv has added for an outer run. It keeps those that the
// user has set.
func WithoutPortURLs(env []string) []string {
	url := process.Lookup(env, dotnetURLs)
	inherited := strings.HasSuffix(url, ":"+process.Lookup(env, "APP_PORT")) && slices.Contains(env, aspnetURLs+"="+url)
	return slices.DeleteFunc(slices.Clone(env), func(entry string) bool {
		return inherited && (entry == dotnetURLs+"="+url || entry == aspnetURLs+"="+url)
	})
}
