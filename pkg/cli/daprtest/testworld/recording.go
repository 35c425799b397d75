package testworld

import (
	"fmt"
	"runtime"
	"slices"
	"strings"

	"github.com/hyperdapr/dapr/pkg/cli/daprtest/mocks"
	"github.com/hyperdapr/dapr/pkg/cli/daprtest/recording"
	"github.com/hyperdapr/dapr/pkg/cli/machine/runner"
	"github.com/hyperdapr/dapr/pkg/cli/redact"
	"github.com/hyperdapr/dapr/pkg/protocol/testapi"
	"github.com/hyperdapr/dapr/pkg/resource"
	"github.com/hyperdapr/dapr/pkg/resource/pathsetting"
	"github.com/hyperdapr/dapr/pkg/resource/secretsfile"
	"github.com/hyperdapr/dapr/pkg/system/environ"
)

// minStoredSecret is the length from which a value of a secret store is a credential whatever its name is. Stores also
// have words such as "localhost".
const minStoredSecret = 16

// openRecording returns the directory of --record or --replay, or nil.
func openRecording(o *Options) (*recording.Folder, error) {
	switch {
	case o.Record != "":
		return recording.Open(o.Record, true)
	case o.Replay != "":
		return recording.Open(o.Replay, false)
	}
	return nil, nil //nolint:nilnil // a run needs no recording
}

// isRecordable reports whether a resource is a model, an MCPServer or an HTTPEndpoint.
func isRecordable(r resource.Resource) bool {
	kind, mockable := kindOf(r)
	return mockable && kind != mocks.Binding
}

// isTaped reports whether a resource is recorded or replayed.
func (o *Options) isTaped(r resource.Resource) bool {
	name := r.Head().Name()
	return o.Record+o.Replay != "" && isRecordable(r) && !o.isMocked(name) && !slices.Contains(o.Real, name)
}

// record lets the sidecar of an app report its calls of a resource, and tells the recording which credentials that has.
func (r *resources) record(app *runner.RunOptions, one resource.Resource, directory *recording.Folder) error {
	name := one.Head().Name()
	address, err := r.serve(app.AppID, name, mocks.Recorder)
	if err != nil {
		return err
	}
	r.annotate(one, testapi.RecordAnnotation, address)
	r.hideSecretsOf(app, directory)

	hide := func(pairs []resource.NameValuePair, areHeaders bool) {
		for _, p := range pairs {
			if p.EnvRef != "" {
				directory.Hide(p.Name, sidecarVariable(app, p.EnvRef), areHeaders)
			} else if p.Value != nil {
				directory.Hide(p.Name, string(*p.Value), false)
			}
			if areHeaders && mayBeSecret(p) {
				r.mocks.OmitHeader(name, strings.ToLower(p.Name))
			}
		}
	}
	switch one := one.(type) {
	case *resource.Component:
		hide(one.Spec.Metadata, false)
	case *resource.HTTPEndpoint:
		directory.Hide("url", one.Spec.BaseURL, false)
		hide(one.Spec.Headers, true)
	case *resource.MCPServer:
		if h, _ := one.Server.Endpoint.HTTP(); h != nil {
			directory.Hide("url", h.URL, false)
			hide(h.Headers, true)
			break
		}
		program := one.Server.Endpoint.Stdio
		hide(program.Env, false)
		for i, arg := range program.Args {
			flag, value, joined := strings.Cut(arg, "=")
			if !joined && strings.HasPrefix(arg, "-") && i+1 < len(program.Args) {
				value = program.Args[i+1]
			}
			directory.Hide(flag, value, false)
			directory.Hide("argument", arg, false)
		}
	}
	return nil
}

// hideSecretsOf tells the recording the credentials that an app, a driver or a program can put into a call: those in
// variables, in .env files, which many apps load themselves, and in local secret stores.
func (r *resources) hideSecretsOf(app *runner.RunOptions, directory *recording.Folder) {
	for _, entry := range slices.Concat(app.Env, app.Isolation.Env) {
		name, value, _ := strings.Cut(entry, "=")
		directory.Hide(name, value, false)
	}
	for _, dir := range []string{app.Dir, "."} {
		redact.EachVariable(dir, func(name, value string) { directory.Hide(name, value, false) })
	}
	for _, c := range resource.Select[*resource.Component](r.byApp[app.AppID]) {
		for _, p := range c.Spec.Metadata {
			if !hasName(p, "secretsFile") {
				continue
			}
			secrets, _ := secretsfile.Read(secretsfile.Settings{SecretsFile: secretsPath(app, p)}) // the sidecar reports the error
			for name, values := range secrets {
				directory.Hide(name, values[name], len(values[name]) >= minStoredSecret)
			}
		}
	}
}

// secretsPath returns the path by which this process opens the file in an app's setting secretsFile.
func secretsPath(app *runner.RunOptions, p resource.NameValuePair) string {
	path := sidecarVariable(app, p.EnvRef)
	if p.Value != nil {
		path = string(*p.Value)
	}
	return pathsetting.Base{Home: sidecarVariable(app, environ.HomeVariable(runtime.GOOS)), Dir: app.ComponentDir()}.SecretsFile(path)
}

// finishRecording adds what the environment could not record or replay to the response for its owner, and fails a replay
// that has missed a request. After the first environment, which ends last, it saves the recording.
func (e *environment) finishRecording(out *outcome) {
	if e.mocks == nil {
		return
	}
	if problems := e.mocks.Problems(); len(problems) > 0 {
		title := fmt.Sprintf("Requests that are missing from the recording (%d)", len(problems))
		out.forOwner = append(out.forOwner, Section{title, strings.Split(strings.Join(problems, "\n"), "\n")})
		if e.opts.Replay != "" && !out.Interrupted {
			out.addError(fmt.Errorf("requests are missing from the recording in %s: run the tests with --record", e.opts.Replay))
		}
	}
	if !e.isFirst || e.opts.Record == "" {
		return
	}
	summary, err := e.run.recording.Save(!out.needsReport && !out.Interrupted)
	out.addError(err)
	e.opts.Info("%s", summary)
	out.forOwner = append(out.forOwner, Section{"Recording", []string{summary}})
}
