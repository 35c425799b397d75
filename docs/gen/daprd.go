package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/hyperdapr/dapr/pkg/sidecar"
)

const daprdPage = "docs/reference/daprd.md"

const daprdIntro = `<!-- Written by "make docs" from the help text of daprd: change it there. -->

# Flags of the sidecar

You need this page only if you start the sidecar ` + "`daprd`" + ` yourself. Usually ` + "`dapr run`" + ` starts it, or the injector in
Kubernetes, which reads the flags from [annotations](annotations.md). A port of 0 or -1 means that no port is set.

## Flags

| flag | type | default | meaning |
|---|---|---|---|
`

const daprdEnvironment = `
## Environment

| variable | meaning |
|---|---|
| ` + "`DAPR_API_TOKEN`" + ` | token that callers of the API must send in the header ` + "`dapr-api-token`" + ` |
| ` + "`DAPR_REMOTE_API_TOKEN`" + ` | token that replaces it on ` + "`--dapr-remote-http-port`" + ` |
| ` + "`APP_API_TOKEN`" + ` | token that the sidecar sends to its app in the same header |
| ` + "`DAPR_TRUST_ANCHORS`" + ` | trusted root certificates in PEM format, for ` + "`--enable-mtls`" + ` |
| ` + "`DAPR_SENTRY_TOKEN_FILE`" + ` | file with the token for the certificate authority, for ` + "`--enable-mtls`" + ` |
| ` + "`NAMESPACE`" + ` | namespace of the app |
| ` + "`DAPR_ISOLATED_PROJECT`" + ` | if true, the namespace is that of a project, to which [rules for the namespace default](security.md#namespaces-and-trust-domains) apply too; set by ` + "`dapr run`" + ` |
| ` + "`POD_NAME`" + ` | value of ` + "`{podName}`" + ` in the metadata of a component |
| ` + "`DAPR_ENV_KEYS`" + ` | names of the variables that ` + "`envRef`" + ` may use, separated by spaces; set by the injector |
| ` + "`DAPR_SAME_USER_ONLY`" + ` | ` + "`true`" + ` refuses [other users](security.md#other-users), the sidecars of other machines and [websites](security.md#websites), and limits discovery to this machine. ` + "`dapr run`" + ` sets it, unless you set it to ` + "`false`" + ` |
| ` + "`DAPR_SHARED_METRICS`" + ` | if true, other users may still read the metrics; set by ` + "`dapr run`" + ` if you choose the metrics port |
| ` + "`DAPR_METRICS_ASK_SERVERS`" + ` | if true, each scrape of the metrics [asks the servers](environments.md#doctor-and-alerts) of the components; set by ` + "`dapr deploy`" + ` |
| ` + "`DAPR_APP_RESTART_CHECK`" + ` | how the sidecar [notices a restart of its app](sidecar.md#restarts-of-the-app): ` + "`calls`, `port`" + ` or ` + "`periodic`" + ` |
| ` + "`DAPR_APP_OWNER_PID`" + ` | the process that starts and ends the app, which therefore has no actors from an earlier run; set by ` + "`dapr run`" + ` |
| ` + "`DAPR_POD_MEMORY_LIMIT`" + ` | a pod-level memory limit in bytes, of which the sidecar [takes a share](limits.md#memory-limit); set by the injector |
| ` + "`DAPR_RUN_NOTICES`" + ` | if true, the output also has the mistakes that a terminal shows; set by ` + "`dapr run`" + `, which keeps them out of the logs |
| ` + "`DAPR_APP_PORT_TAKEN_FILE`" + ` | a file that exists while [another program has the app's port](self-hosted.md#another-program-on-the-apps-port), which then counts as closed; set by ` + "`dapr run`" + ` |
| ` + "`DAPR_LOCAL_SERVICE`, `DAPR_LOCAL_STARTER`" + ` | the directory of the [built-in placement and scheduler](self-hosted.md#placement-and-the-scheduler), and where to ask for their start. ` + "`dapr run`" + ` sets both |
| ` + "`DAPR_LOCAL_PROVIDER`" + ` | where to ask for the local services that [reloaded files](../guide/self-hosted.md#choose-components-and-settings) need; set by ` + "`dapr run`" + ` |
| ` + "`DAPR_JOIN`" + ` | ` + "`true`" + ` accepts [sessions](../guide/join.md), and ` + "`holder`" + ` makes the first session the app; set by the injector |
| ` + "`DAPR_JOIN_IDLE`" + ` | how long a holder runs without a session; 5m by default |
| ` + "`DAPR_PRE_STOP_SOCKET`" + ` | the unix domain socket through which ` + "`--pre-stop`" + ` makes the sidecar [drain](../guide/kubernetes.md#rolling-updates); set by the injector |
| ` + "`DAPR_ACCEPT_ACTOR_STORE`" + ` | the ID of a [new actor store](actors.md#changing-the-actor-store) that needs no data from the former one, or ` + "`any`" + ` |
| ` + "`DAPR_ACCEPT_SCHEDULER`" + ` | the ID of a [new scheduler](actors.md#a-lost-scheduler) that needs no reminders and jobs from the former one, or ` + "`any`" + ` |
| ` + "`DAPR_SECRET_REFRESH_INTERVAL`" + ` | default of ` + "`--secret-refresh-interval`" + ` |
| ` + "`DAPR_SCHEDULER_HOST_ADDRESS_DNS_A`" + ` | default of ` + "`--scheduler-host-address`" + ` |
| ` + "`DAPR_WORKFLOW_HEALTH_PING_INTERVAL`" + ` | time between the pings that keep a workflow worker's stream open through proxies; 15s by default |
| ` + "`DAPR_HTTP_DISABLE_H2C`" + ` | ` + "`true`" + ` turns off HTTP/2 without TLS |
| ` + "`DAPR_DISABLE_DIRECT_CONNECTIONS`" + ` | ` + "`true`" + ` turns off [direct connections](security.md#direct-connections), as the flag with the same name does |
| ` + "`DAPR_CONTROLPLANE_TRUST_DOMAIN`, `DAPR_CONTROLPLANE_NAMESPACE`" + ` | defaults of the flags with the same names |

## Exit codes

0 after a signal or a shutdown, 1 after an error, 2 for an invalid command line.
`

// usage matches one flag in the help text: name, type, meaning.
var (
	usage     = regexp.MustCompile(`^ +(?:-\w, )?--([a-z0-9-]+)(?: ([a-zA-Z]+)|\[=true\|false\])? {2,}(.*)$`)
	byDefault = regexp.MustCompile(` \(default (?:"([^"]*)"|([^" ]+))\)$`)
)

// daprd returns the page docs/reference/daprd.md.
func daprd() ([]byte, error) {
	var help bytes.Buffer
	noEnv := func(string) (string, bool) { return "", false }
	if err := sidecar.Main(context.Background(), []string{"--help"}, noEnv, nil, &help, io.Discard); err != nil {
		return nil, err
	}
	var b bytes.Buffer
	b.WriteString(daprdIntro)
	for line := range strings.Lines(help.String()) {
		m := usage.FindStringSubmatch(strings.TrimSuffix(line, "\n"))
		if m == nil {
			continue
		}
		name, typ, about, value := m[1], m[2], m[3], ""
		switch typ {
		case "":
			typ = "boolean"
		case "stringArray":
			typ = "strings"
		}
		if d := byDefault.FindStringSubmatch(about); d != nil {
			about, value = strings.TrimSuffix(about, d[0]), d[1]+d[2]
		}
		fmt.Fprintf(&b, "| `--%s` | %s | %s | %s |\n", name, typ, code(value), escape(about))
	}
	b.WriteString(daprdEnvironment)
	return b.Bytes(), nil
}
