package testworld

import (
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/testclock"
	"github.com/hyperdapr/dapr/pkg/cli/machine/process"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/protocol/localbroker"
	"github.com/hyperdapr/dapr/pkg/protocol/localservice"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// The variables of the command and of the apps.
const (
	// URLEnv is the address of the test API, and TokenEnv its bearer token.
	URLEnv   = "DAPR_TEST_URL"
	TokenEnv = "DAPR_TEST_TOKEN"

	httpPrefix = "DAPR_TEST_HTTP_"
	grpcPrefix = "DAPR_TEST_GRPC_"
)

// OuterPathEnv has the user's runtime path, which DAPR_RUNTIME_PATH hides from the users of an environment.
const OuterPathEnv = "DAPR_TEST_OUTER_PATH"

// outerVariables would lead an app, a sidecar or a "dapr" in a test out of the environment.
var outerVariables = []string{
	"APP_PORT", "DAPR_HTTP_ENDPOINT", "DAPR_GRPC_ENDPOINT", "DAPR_HOST", "DAPR_HOST_IP", "DAPR_RUNTIME_HOST", "DAPR_RUNTIME_PATH",
	"DAPR_PLACEMENT_HOST_ADDRESS", "DAPR_SCHEDULER_HOST_ADDRESS", "DAPR_KUBERNETES", "DAPR_SIDECARS", "DAPR_UNIX_DOMAIN_SOCKET",
	"DAPR_GRPC_HOST", "DAPR_SIDECAR_IP", "DAPR_SCHEDULER_HOST_ADDRESS_DNS_A", localservice.FolderEnv, localservice.StarterEnv, localservice.ProviderEnv,
	"DAPR_CLIENT_HTTPENDPOINT", "DAPR_CLIENT_GRPCENDPOINT", "DAPR_CLIENT_HTTPPORT", "DAPR_CLIENT_GRPCPORT", // of Spring Boot
	localbroker.URLVariable, localbroker.KeyVariable, testapi.Env, URLEnv, TokenEnv,
}

// sidecarVariables describe the sidecar of the command.
var sidecarVariables = []string{"APP_ID", "APP_PROTOCOL", "DAPR_HTTP_PORT", "DAPR_GRPC_PORT", "DAPR_METRICS_PORT", OuterPathEnv}

// isOuter reports whether an environment removes the variable with this name, or gives it a value of its own.
func isOuter(name string) bool {
	name = strings.ToUpper(name) // Windows ignores the case of names.
	return slices.Contains(outerVariables, name) || strings.HasPrefix(name, httpPrefix) || strings.HasPrefix(name, grpcPrefix)
}

// withoutOuter returns a copy of env without the variables that would lead out of the environment.
func withoutOuter(env []string) []string {
	return slices.DeleteFunc(runner.WithoutPortURLs(env), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		return isOuter(name)
	})
}

// commandEnv returns the variables of the command's own app, and the addresses of all sidecars.
func (e *environment) commandEnv() []string {
	var env, addresses []string
	suffixes := variableSuffixes(e.opts.Apps, e.opts.Warn)
	for _, m := range e.apps.Members() {
		if m.AppID == e.opts.AppID {
			env = m.Env
		}
		addresses = append(addresses,
			httpPrefix+suffixes[m.AppID]+"=http://"+loopback(m.HTTPPort),
			grpcPrefix+suffixes[m.AppID]+"="+loopback(m.GRPCPort))
	}
	return append(env, addresses...)
}

// variableSuffixes returns, for each app id, what follows httpPrefix and grpcPrefix in the names of its variables. If
// several ids have the same plain name, the first app gets it, and the others get a number after it.
func variableSuffixes(apps []runner.RunOptions, warn func(format string, args ...any)) map[string]string {
	// The plain names are reserved first, so that a numbered suffix never takes that of a later app.
	appOf := make(map[string]string)
	for _, app := range slices.Backward(apps) {
		appOf[plainName(app.AppID)] = app.AppID
	}
	suffixes := make(map[string]string)
	for _, app := range apps {
		plain := plainName(app.AppID)
		suffix := plain
		for n := 2; appOf[suffix] != "" && appOf[suffix] != app.AppID; n++ {
			suffix = plain + "_" + strconv.Itoa(n)
		}
		if suffix != plain {
			warn("%s is the sidecar of %s, so that of %s is %s", httpPrefix+plain, appOf[plain], app.AppID, httpPrefix+suffix)
		}
		suffixes[app.AppID] = suffix
		appOf[suffix] = app.AppID
	}
	return suffixes
}

// plainName returns a name in capitals, with _ for all other characters than letters and digits.
func plainName(name string) string {
	return strings.Map(func(c rune) rune {
		isLetter := c >= 'A' && c <= 'Z'
		isDigit := c >= '0' && c <= '9'
		if isLetter || isDigit {
			return c
		}
		return '_'
	}, strings.ToUpper(name))
}

// changedVariables returns what a process with the variables before must change to get those after. An empty value
// removes a variable. The result has those that describe an environment even if they stay the same.
func changedVariables(before, after []string) map[string]string {
	// If the user's shell got the marker, it would pass it on, and its programs would be ended with the environment.
	_, before = process.TakeMarker(before)
	_, after = process.TakeMarker(after)
	changed := make(map[string]string)
	for _, entry := range slices.Concat(before, after) {
		name, _, _ := strings.Cut(entry, "=")
		if name == "PYTHONUNBUFFERED" { // The runner sets it for the apps whose output it reads.
			continue
		}
		value := environ.Get(after, name)
		describesEnvironment := slices.Contains(sidecarVariables, name) || isOuter(name)
		if describesEnvironment || value != environ.Get(before, name) {
			changed[name] = value
		}
	}
	return changed
}

// OuterPath returns the user's runtime path if env has the variables of an environment, which may have ended, or else "".
func OuterPath(env []string) string {
	if !strings.HasPrefix(filepath.Base(environ.Get(env, "DAPR_RUNTIME_PATH")), testclock.RunPrefix) {
		return ""
	}
	return environ.Get(env, OuterPathEnv)
}

// Leave returns what a process must change in env to leave an environment. An empty value removes a variable.
func Leave(env []string) map[string]string {
	changed := make(map[string]string)
	outer := OuterPath(env)
	if outer == "" {
		return changed
	}
	// Apart from the difference, changedVariables returns only the variables that describe the environment.
	for name := range changedVariables(env, runner.WithoutPortURLs(env)) {
		changed[name] = ""
	}
	changed["DAPR_RUNTIME_PATH"] = outer
	return changed
}
