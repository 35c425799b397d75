package mapping

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/deploy/projectchart"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runfile"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
)

// mapVariables returns the variables of the field env, and keeps those of envFile apart. Its messages have no value, which
// may be a secret.
func (p *Project) mapVariables(app runfile.App) projectchart.Texts {
	given := p.givenTo(app)
	env := make(projectchart.Texts)
	secret := make(map[string]string)
	for _, variable := range app.Env {
		name, value, _ := strings.Cut(variable, "=")
		if name == "APP_API_TOKEN" { // The app and its sidecar get the one that the deployment generates, or that of the user's Secret.
			continue
		}
		if name == runner.DatabaseVariable && app.Database != "" { // It leads to the database for this machine.
			continue
		}
		if name == "DAPR_API_TOKEN" && given.Annotations["dapr.io/api-token-secret"] == "" {
			p.warn("The deployed sidecar of %s does not get %s from the run file: name a Secret with the token in the annotation dapr.io/api-token-secret", app.AppID, name)
		}
		value, leadsNowhere := translateVariable(app, name, value)
		fix := "--set apps." + app.AppID + ".env." + escapeKey(name) + "=VALUE"
		if slices.Contains(app.FileVariables, name) {
			secret[name] = value
			fix = "the deployed Secret"
		} else {
			env[name] = value
		}
		switch _, isGiven := given.Env[name]; {
		case isGiven:
		case leadsNowhere:
			p.warn("The variable %s of the app %s names this machine, where the deployed app finds only itself and its sidecar. If it is a server's address, replace it through %s",
				name, app.AppID, fix)
		case hasShortHost(name, value) && !p.namesService(value):
			p.warn("The variable %s of the app %s names a host without a domain, which the project does not provide. Unless it exists beside the project, replace it through %s",
				name, app.AppID, fix)
		}
	}
	if len(secret) > 0 {
		p.SecretEnv[app.AppID] = secret
	}
	return env
}

// servicePort is the only port of an app's Service in the chart.
const servicePort = 80

// namesService reports whether a text has the address of the Service of one of the apps.
func (p *Project) namesService(text string) bool {
	return slices.ContainsFunc(p.apps, func(app runfile.App) bool {
		hasService := app.CreateService || p.givenTo(app).Service != "" || p.givenTo(app).Host != ""
		return hasService && slices.ContainsFunc(addressesIn(text), func(a address) bool { return a.host == app.AppID && cmp.Or(a.port, servicePort) == servicePort })
	})
}

// mapArguments translates the addresses in a command, in place.
func (p *Project) mapArguments(app runfile.App, command []string) {
	for i, argument := range command {
		var foreign []address
		command[i], foreign = translate(app, argument)
		if slices.ContainsFunc(foreign, func(a address) bool { return a.isHost }) {
			p.warn("Argument %d of the command of %s names this machine, where the deployed app finds only itself and its sidecar. If it is a server's address, set the value apps.%[2]s.command",
				i, app.AppID)
		}
	}
}

// translateVariable returns the value for the deployed app, and whether it still names something on this machine.
func translateVariable(app runfile.App, name, value string) (_ string, leadsNowhere bool) {
	upper := strings.ToUpper(name)
	if port, err := strconv.Atoi(value); err == nil && strings.HasSuffix(upper, "PORT") {
		switch deployed := sidecarPort(app, port); {
		case name == "DAPR_HTTP_PORT":
			return strconv.Itoa(sidecarHTTP), false
		case name == "DAPR_GRPC_PORT":
			return strconv.Itoa(sidecarGRPC), false
		case deployed != 0:
			return strconv.Itoa(deployed), false
		}
	}
	value, foreign := translate(app, value)
	// A host without a port is no other server's if the app listens there, or looks for its sidecar there.
	isAboutItself := strings.Contains(upper, "DAPR") || slices.Contains([]string{"HOST", "HOSTNAME", "APP_HOST", "SERVER_HOST", "SERVER_ADDRESS", "NO_PROXY"}, upper)
	return value, slices.ContainsFunc(foreign, func(a address) bool { return a.port != 0 || !a.isLoopback() || !isAboutItself })
}

// translate replaces the addresses that the app's sidecar has on this machine. It also returns the other addresses of this
// machine, except those on which the app listens.
func translate(app runfile.App, text string) (_ string, foreign []address) {
	for _, a := range slices.Backward(addressesIn(text)) {
		isListener := a.isUnspecified() || a.isLoopback() && a.port != 0 && a.port == app.AppPort
		switch port := sidecarPort(app, a.port); {
		case !a.isLocal():
		case port != 0:
			text = text[:a.start] + "127.0.0.1:" + strconv.Itoa(port) + text[a.end:]
		case !isListener:
			foreign = append(foreign, a)
		}
	}
	return text, foreign
}

// sidecarPort returns the deployed port for one that the app's sidecar has on this machine, or else 0.
func sidecarPort(app runfile.App, local int) int {
	switch {
	case local == app.AppPort:
	case local == cmp.Or(app.HTTPPort, sidecarHTTP):
		return sidecarHTTP
	case local == cmp.Or(app.GRPCPort, sidecarGRPC):
		return sidecarGRPC
	}
	return 0
}
